"""Draws the moments of one operation, for several contenders, as pairs of bars."""

from html import escape

WIDTH, LABELS, MARGIN, BAR, GAP = 720, 210, 50, 13, 10
COLOURS = ["#8b94a5", "#3b5bdb"]


def draw(contenders: dict[str, dict[str, float]]) -> str:
    """`contenders` has the seconds from the request to each moment."""
    moments = list(next(iter(contenders.values())))
    scale = (WIDTH - LABELS - MARGIN) / max(seconds for each in contenders.values() for seconds in each.values())
    parts, top = [], 40
    for position, (name, colour) in enumerate(zip(contenders, COLOURS, strict=True)):
        left = LABELS + 110 * position
        parts.append(f'<rect x="{left}" y="13" width="{BAR}" height="{BAR}" fill="{colour}"/>')
        parts.append(f'<text x="{left + 19}" y="24">{escape(name)}</text>')
    for name in moments:
        parts.append(f'<text x="{LABELS - 10}" y="{top + BAR + 4}" text-anchor="end">{escape(name.capitalize())}</text>')
        for each, colour in zip(contenders.values(), COLOURS, strict=True):
            length = each[name] * scale
            parts.append(f'<rect x="{LABELS}" y="{top}" width="{length:.0f}" height="{BAR - 1}" fill="{colour}"/>')
            parts.append(f'<text x="{LABELS + length + 5:.0f}" y="{top + BAR - 3}" font-size="11">{each[name]:.1f} s</text>')
            top += BAR
        top += GAP
    frame = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {top}" font-family="sans-serif" font-size="13" fill="#1a2030">'
    return "\n".join([frame, '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>", ""])
