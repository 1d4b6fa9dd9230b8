//! Writes YAML and JSON that read back unchanged.

use serde_json::Value;

/// Also escapes the characters that a YAML reader or a terminal would interpret.
pub(super) fn json(value: &Value) -> String {
    let is_unsafe = |char: char| {
        char.is_control()
            || matches!(char, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
            || matches!(char, '\u{feff}' | '\u{fffe}' | '\u{ffff}')
    };
    value
        .to_string()
        .chars()
        .map(|char| if is_unsafe(char) { format!("\\u{:04x}", u32::from(char)) } else { char.to_string() })
        .collect()
}

fn scalar(value: &Value) -> String {
    let is_plain = |text: &&str| {
        text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.chars().all(|char| char.is_ascii_alphanumeric() || "_-./".contains(char))
            && !["y", "n", "yes", "no", "on", "off", "true", "false", "null"]
                .contains(&text.to_ascii_lowercase().as_str())
    };
    value.as_str().filter(is_plain).map_or_else(|| json(value), str::to_owned)
}

/// Returns the lines of an object, or of a list of objects. Other values have none.
pub(super) fn yaml(value: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for item in value.as_array().into_iter().flatten() {
        for (index, line) in yaml(item).iter().enumerate() {
            let marker = if index == 0 { '-' } else { ' ' };
            lines.push(format!("{marker} {line}"));
        }
    }
    for (key, value) in super::diff::entries(value) {
        let key = scalar(&key.into());
        let below = yaml(value);
        lines.push(if below.is_empty() { format!("{key}: {}", scalar(value)) } else { format!("{key}:") });
        lines.extend(below.iter().map(|line| format!("  {line}")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn odd_text_reads_back_unchanged() {
        for text in [
            "1.30",
            "No",
            "null",
            "~",
            "<<",
            "a: b #c",
            " a\r\n\t",
            "“a”",
            "\u{feff}\u{85}\u{7f}\u{2028}",
            "😀\\\"'",
            "*a",
            "a.b/c",
        ] {
            let file =
                serde_json::json!({"templates": [{"name": text, "labels": {text: text}}], "clusters": []});
            for written in [yaml(&file).join("\n"), json(&file)] {
                assert_eq!(super::super::read::file(&written).unwrap().value, file, "{written}");
            }
        }
    }
}
