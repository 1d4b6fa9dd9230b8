"""Checks the relative links and anchors of the Markdown files named on the command line. Run it in the repository's root."""

import functools
import re
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote, urlsplit

FENCE = re.compile(r"\s*(`{3,}|~{3,})")
CODE_SPAN = re.compile(r"(`+).+?\1")
HEADING = re.compile(r"#{1,6}\s+(.*?)[\s#]*$")
# Inline links and images, reference definitions, and HTML attributes.
TARGET = re.compile(r"\]\(<?([^)\s>]+)|^\s*\[[^\]^]+\]:\s+(\S+)|\b(?:href|src)=\"([^\"]+)\"")


def prose(page: Path) -> Iterator[tuple[int, str]]:
    """Yields the numbered lines outside fenced code blocks."""
    fence = ""
    for number, line in enumerate(page.read_text(encoding="utf-8").splitlines(), 1):
        marker = FENCE.match(line)
        if marker and marker[1].startswith(fence):
            fence = "" if fence else marker[1]
        elif not fence:
            yield number, line


@functools.cache
def anchors(page: Path) -> set[str]:
    """Returns the anchors that GitHub generates for the page's headings."""
    found: set[str] = set()
    seen: Counter[str] = Counter()
    for _, line in prose(page):
        if heading := HEADING.match(line):
            text = re.sub(r"\]\([^)]*\)", "", heading[1])
            slug = re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-")
            found.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
            seen[slug] += 1
    return found


def problem(page: Path, target: str) -> str | None:
    """Returns the reason why a link is broken. External links are not checked."""
    url = urlsplit(target)
    if url.scheme or url.netloc:
        return None
    path = (page.parent / unquote(url.path) if url.path else page).resolve()
    if not path.is_relative_to(Path.cwd()):
        return "outside the repository"
    if not path.exists():
        return "no such file"
    if url.fragment and path.suffix == ".md" and unquote(url.fragment) not in anchors(path):
        return "no such heading"
    return None


def main() -> int:
    # Git still lists a file whose deletion is not staged.
    pages = [page for page in map(Path, sys.argv[1:]) if page.exists()]
    checked = broken = 0
    for page in pages:
        for number, line in prose(page):
            for match in TARGET.finditer(CODE_SPAN.sub("", line)):
                target = match[1] or match[2] or match[3]
                checked += 1
                if reason := problem(page, target):
                    print(f"{page}:{number}: {target}: {reason}")
                    broken += 1
    print(f"{checked} links in {len(pages)} pages, {broken} broken")
    return 1 if broken or not checked else 0


if __name__ == "__main__":
    sys.exit(main())
