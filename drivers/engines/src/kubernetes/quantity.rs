//! Parses the quantities of Kubernetes, such as `250m`, `1.5Gi` or `129e6`. Fractions are rounded up, as
//! Kubernetes does.

/// Returns a quantity in whole units, such as bytes.
pub(super) fn units(text: &str) -> Option<u64> {
    scaled(text, 0)
}

/// Returns a quantity in thousandths, such as millicores.
pub(super) fn thousandths(text: &str) -> Option<u64> {
    scaled(text, 3)
}

/// Returns the quantity times ten to the power of `exponent`.
fn scaled(text: &str, exponent: i32) -> Option<u64> {
    let end = text.find(|letter: char| !letter.is_ascii_digit() && letter != '.').unwrap_or(text.len());
    let (number, suffix) = text.split_at_checked(end)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let (bits, decimal) = powers(suffix)?;
    let exponent = exponent.checked_add(decimal)?.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let value = digits.checked_mul(1 << bits)?;
    let factor = 10_u128.checked_pow(exponent.unsigned_abs())?;
    let result = if exponent < 0 { value.div_ceil(factor) } else { value.checked_mul(factor)? };
    u64::try_from(result).ok()
}

/// Returns the powers of two and of ten that a suffix stands for.
fn powers(suffix: &str) -> Option<(u32, i32)> {
    const BINARY: [(&str, u32); 6] = [("Ki", 10), ("Mi", 20), ("Gi", 30), ("Ti", 40), ("Pi", 50), ("Ei", 60)];
    #[rustfmt::skip]
    const DECIMAL: [(&str, i32); 10] = [
        ("n", -9), ("u", -6), ("m", -3), ("", 0), ("k", 3), ("M", 6), ("G", 9), ("T", 12), ("P", 15), ("E", 18),
    ];
    if let Some((_, bits)) = BINARY.iter().find(|(name, _)| *name == suffix) {
        return Some((*bits, 0));
    }
    if let Some((_, exponent)) = DECIMAL.iter().find(|(name, _)| *name == suffix) {
        return Some((0, *exponent));
    }
    Some((0, suffix.strip_prefix(['e', 'E'])?.parse().ok()?))
}

#[test]
fn every_notation_is_read_and_nonsense_is_not() {
    for (text, expected) in [("2", 2000), ("250m", 250), ("0.1", 100), (".5", 500), ("1500u", 2), ("1e-3", 1)]
    {
        assert_eq!(thousandths(text), Some(expected), "{text}");
    }
    for (text, expected) in [
        ("16393228Ki", 16_393_228 * 1024),
        ("1.5Gi", 3 << 29),
        ("129e6", 129_000_000),
        ("129M", 129_000_000),
        ("128974848000m", 128_974_848),
        ("1E", 10_u64.pow(18)),
    ] {
        assert_eq!(units(text), Some(expected), "{text}");
    }
    for text in ["", "Gi", "-1", "1.2.3", "1 Gi", "1GB", "17Ei", "1e99", "1e-2147483648", "1é"] {
        assert_eq!(units(text), None, "{text}");
    }
}
