//! Filters the extensions of a signing request: each is copied, dropped or rejected.

use std::net::{Ipv4Addr, Ipv6Addr};

use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyUsagePurpose, SanType};
use x509_parser::{
    certification_request::X509CertificationRequestInfo,
    cri_attributes::ParsedCriAttribute,
    extensions::{ExtendedKeyUsage, GeneralName, KeyUsage, ParsedExtension, X509Extension},
};

use super::refused;
use crate::Error;

/// Most subject alternative names.
const NAMES_MAX: usize = 128;

/// Most characters in one name.
const CHARACTERS_MAX: usize = 253;

/// Copies the allowed extensions to `params`.
pub(super) fn read(
    info: &X509CertificationRequestInfo<'_>,
    params: &mut CertificateParams,
) -> Result<(), Error> {
    let mut seen = Vec::new();
    for attribute in info.iter_attributes() {
        let ParsedCriAttribute::ExtensionRequest(requested) = attribute.parsed_attribute() else { continue };
        for extension in &requested.extensions {
            if seen.contains(&&extension.oid) {
                return refused("it has an extension twice");
            }
            seen.push(&extension.oid);
            copy_extension(extension, params)?;
        }
    }
    Ok(())
}

fn copy_extension(extension: &X509Extension<'_>, params: &mut CertificateParams) -> Result<(), Error> {
    match extension.parsed_extension() {
        ParsedExtension::KeyUsage(usage) => {
            params.key_usages = usages(*usage);
            reject_if_critical(extension, "a key usage", has_other_usages(*usage))
        }
        ParsedExtension::ExtendedKeyUsage(usage) => {
            params.extended_key_usages = purposes(usage);
            reject_if_critical(extension, "an extended key usage", has_other_purposes(usage))
        }
        // The certificate always gets CA:FALSE.
        ParsedExtension::BasicConstraints(constraints) => {
            reject_if_critical(extension, "CA:TRUE", constraints.ca)
        }
        ParsedExtension::SubjectAlternativeName(names) => {
            if names.general_names.len() > NAMES_MAX {
                return refused(format!("it has more than {NAMES_MAX} subject alternative names"));
            }
            params.subject_alt_names = names.general_names.iter().map(name).collect::<Result<_, _>>()?;
            Ok(())
        }
        // Derived from the key instead.
        ParsedExtension::SubjectKeyIdentifier(_) => Ok(()),
        ParsedExtension::ParseError { .. } => {
            refused(format!("its extension {} cannot be read", extension.oid))
        }
        _ => reject_if_critical(extension, &format!("extension {}", extension.oid), true),
    }
}

/// Fails if a critical extension would be dropped.
fn reject_if_critical(extension: &X509Extension<'_>, what: &str, dropped: bool) -> Result<(), Error> {
    if dropped && extension.critical {
        return refused(format!("it marks {what} as critical, which is not allowed"));
    }
    Ok(())
}

fn usages(usage: KeyUsage) -> Vec<KeyUsagePurpose> {
    let granted = [
        (usage.digital_signature(), KeyUsagePurpose::DigitalSignature),
        (usage.non_repudiation(), KeyUsagePurpose::ContentCommitment),
        (usage.key_encipherment(), KeyUsagePurpose::KeyEncipherment),
    ];
    granted.into_iter().filter_map(|(asked, usage)| asked.then_some(usage)).collect()
}

/// Whether usages beyond digitalSignature, nonRepudiation and keyEncipherment are requested.
fn has_other_usages(usage: KeyUsage) -> bool {
    const GRANTED: u16 = 0b111;
    usage.flags & !GRANTED != 0
}

fn purposes(usage: &ExtendedKeyUsage<'_>) -> Vec<ExtendedKeyUsagePurpose> {
    let granted = [
        (usage.server_auth, ExtendedKeyUsagePurpose::ServerAuth),
        (usage.client_auth, ExtendedKeyUsagePurpose::ClientAuth),
    ];
    granted.into_iter().filter_map(|(asked, purpose)| asked.then_some(purpose)).collect()
}

/// Whether purposes beyond serverAuth and clientAuth are requested.
fn has_other_purposes(usage: &ExtendedKeyUsage<'_>) -> bool {
    let others =
        [usage.any, usage.code_signing, usage.email_protection, usage.time_stamping, usage.ocsp_signing];
    others.contains(&true) || !usage.other.is_empty()
}

fn name(name: &GeneralName<'_>) -> Result<SanType, Error> {
    let not_ascii = |_: rcgen::Error| Error::Request("a subject alternative name is not ASCII".to_owned());
    match name {
        GeneralName::DNSName(text) => {
            Ok(SanType::DnsName(validate_name(text)?.try_into().map_err(not_ascii)?))
        }
        GeneralName::RFC822Name(text) => {
            Ok(SanType::Rfc822Name(validate_name(text)?.try_into().map_err(not_ascii)?))
        }
        GeneralName::URI(text) => Ok(SanType::URI(validate_name(text)?.try_into().map_err(not_ascii)?)),
        GeneralName::IPAddress(bytes) => match (<[u8; 4]>::try_from(*bytes), <[u8; 16]>::try_from(*bytes)) {
            (Ok(four), _) => Ok(SanType::IpAddress(Ipv4Addr::from(four).into())),
            (_, Ok(sixteen)) => Ok(SanType::IpAddress(Ipv6Addr::from(sixteen).into())),
            _ => refused("an IP address in its subject alternative names has an invalid length"),
        },
        _ => refused("a subject alternative name has an unsupported type; use DNS, IP, email or URI"),
    }
}

fn validate_name<'n>(text: &&'n str) -> Result<&'n str, Error> {
    if text.is_empty() || text.len() > CHARACTERS_MAX || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return refused(format!(
            "its subject alternative names must have 1 to {CHARACTERS_MAX} ASCII characters without spaces"
        ));
    }
    Ok(*text)
}
