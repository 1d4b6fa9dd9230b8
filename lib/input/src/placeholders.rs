//! Replaces the placeholders `${…}` of a text.

/// Replaces each placeholder with the result of `value` for its inside. It makes one pass, so a value is never
/// expanded again. `$${` stands for the text `${`.
///
/// # Errors
/// The first error of `value`, or `unclosed` if a placeholder lacks its `}`.
pub fn expand(
    text: &str,
    unclosed: &str,
    value: impl Fn(&str) -> Result<String, String>,
) -> Result<String, String> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("${") {
        expanded.push_str(before);
        if before.ends_with('$') {
            expanded.push('{');
            rest = after;
            continue;
        }
        let (inside, after) = after.split_once('}').ok_or(unclosed)?;
        expanded.push_str(&value(inside)?);
        rest = after;
    }
    Ok(expanded + rest)
}
