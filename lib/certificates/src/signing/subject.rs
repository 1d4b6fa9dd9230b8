//! Validates the subject of a signing request.

use rcgen::{DistinguishedName, DnType, DnValue};
use x509_parser::{
    der_parser::asn1_rs::Tag,
    x509::{AttributeTypeAndValue, X509Name},
};

use super::refused;
use crate::Error;

/// Most attributes in a subject.
const ATTRIBUTES_MAX: usize = 16;

/// Most characters in an attribute.
const CHARACTERS_MAX: usize = 255;

/// Validates and converts a subject.
pub(super) fn read(name: &X509Name<'_>) -> Result<DistinguishedName, Error> {
    let mut subject = DistinguishedName::new();
    for set in name.iter() {
        let mut attributes = set.iter();
        let (Some(attribute), None) = (attributes.next(), attributes.next()) else {
            return refused("its subject has a multi-valued RDN");
        };
        let kind = kind(attribute)?;
        if subject.get(&kind).is_some() {
            return refused("its subject has the same attribute twice");
        }
        subject.push(kind, value(attribute)?);
        if subject.iter().count() > ATTRIBUTES_MAX {
            return refused(format!("its subject has more than {ATTRIBUTES_MAX} attributes"));
        }
    }
    if subject.iter().next().is_none() {
        return refused("its subject is empty");
    }
    Ok(subject)
}

/// Accepts the X.520 attribute types, plus emailAddress, UID and DC.
fn kind(attribute: &AttributeTypeAndValue<'_>) -> Result<DnType, Error> {
    let parts: Vec<u64> = attribute.attr_type().iter().into_iter().flatten().collect();
    match parts.as_slice() {
        [2, 5, 4, _] | [1, 2, 840, 113_549, 1, 9, 1] | [0, 9, 2342, 19_200_300, 100, 1, 1 | 25] => {
            Ok(DnType::from_oid(&parts))
        }
        _ => refused("its subject has an attribute of an unsupported type"),
    }
}

/// Converts a value, keeping its ASN.1 string type.
fn value(attribute: &AttributeTypeAndValue<'_>) -> Result<DnValue, Error> {
    let Ok(text) = attribute.as_str() else {
        return refused("its subject has a value that is not a supported string type");
    };
    let length = text.chars().count();
    if length == 0 || length > CHARACTERS_MAX || text.chars().any(char::is_control) {
        return refused(format!(
            "the values of its subject must have 1 to {CHARACTERS_MAX} characters, none of them a control \
             character"
        ));
    }
    let invalid = |_: rcgen::Error| {
        Error::Request(
            "its subject has a value with characters that its ASN.1 string type does not allow".to_owned(),
        )
    };
    Ok(match attribute.attr_value().tag() {
        Tag::PrintableString => DnValue::PrintableString(text.try_into().map_err(invalid)?),
        Tag::Ia5String => DnValue::Ia5String(text.try_into().map_err(invalid)?),
        _ => DnValue::Utf8String(text.to_owned()),
    })
}
