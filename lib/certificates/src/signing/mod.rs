//! Validates and signs certificate signing requests (CSRs, PKCS #10).
//!
//! The subject is copied as it is, so the caller must decide whether the requester may have it. The rest is
//! validated:
//!
//! * The subject has few, short, textual attributes, each at most once.
//! * The key is strong enough, and the request is signed with it.
//! * Only alternative names and key usages are copied, and no usage that allows signing certificates. Other
//!   extensions are dropped if optional and rejected if critical, since the requester would rely on them.

mod extensions;
mod subject;

use std::time::Duration;

use rcgen::{CertificateParams, IsCa, PublicKeyData as _, SerialNumber, SubjectPublicKeyInfo};
use x509_parser::{
    certification_request::{X509CertificationRequest, X509CertificationRequestInfo},
    prelude::FromDer as _,
    public_key::PublicKey,
};

use crate::{CertificateAuthority, Error};

/// Size limit of a request, in bytes.
const TEXT_MAX: usize = 64 << 10;

/// Accepted sizes of RSA keys.
const RSA_BITS: std::ops::RangeInclusive<usize> = 2048..=8192;

/// A parsed and validated certificate signing request.
#[derive(Clone, Debug)]
pub struct SigningRequest {
    params: CertificateParams,
    key: SubjectPublicKeyInfo,
}

fn refused<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error::Request(why.into()))
}

impl SigningRequest {
    /// Parses and validates a PEM request.
    ///
    /// # Errors
    /// Fails if it is malformed, is not signed with its own key, or asks for something unsupported.
    pub fn from_pem(text: &str) -> Result<Self, Error> {
        if text.len() > TEXT_MAX {
            return refused(format!("it is longer than {TEXT_MAX} bytes"));
        }
        let text = input::pem::request(text.as_bytes()).map_err(|error| Error::Request(error.to_string()))?;
        let Ok((_, pem)) = x509_parser::pem::parse_x509_pem(text.as_bytes()) else {
            return refused("it is not in PEM form");
        };
        let request = match X509CertificationRequest::from_der(&pem.contents) {
            Ok(([], request)) => request,
            Ok(_) => return refused("it has trailing data"),
            Err(_) => return refused("it cannot be read"),
        };
        let key = key(&request)?;
        let info = &request.certification_request_info;
        let mut params = CertificateParams::default();
        params.distinguished_name = subject::read(&info.subject)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        extensions::read(info, &mut params)?;
        Ok(Self { params, key })
    }
}

/// Returns the request's public key after checking its strength and the signature.
fn key(request: &X509CertificationRequest<'_>) -> Result<SubjectPublicKeyInfo, Error> {
    let info: &X509CertificationRequestInfo<'_> = &request.certification_request_info;
    if let Ok(PublicKey::RSA(key)) = info.subject_pki.parsed()
        && !RSA_BITS.contains(&key.key_size())
    {
        return refused(format!("its RSA key must have {} to {} bits", RSA_BITS.start(), RSA_BITS.end()));
    }
    if request.verify_signature().is_err() {
        return refused("it is not signed with its own key, or the signature algorithm is unsupported");
    }
    let key = SubjectPublicKeyInfo::from_der(info.subject_pki.raw);
    // The key must re-encode to exactly the bytes that were sent.
    match key.ok().filter(|key| key.subject_public_key_info() == info.subject_pki.raw) {
        Some(key) => Ok(key),
        None => refused("its key type is unsupported"),
    }
}

/// The certificate parameters that the CA chooses.
#[derive(Clone, Copy, Debug)]
pub struct SigningOptions {
    /// The current Unix time in milliseconds.
    pub now_ms: u64,
    /// The validity, capped at the CA's expiry.
    pub valid: Duration,
    /// Random bytes for the serial number, which must be unique per CA.
    pub serial: [u8; 16],
}

impl CertificateAuthority {
    /// Signs a request and returns the certificate as PEM. The caller must authorize the request's subject.
    ///
    /// # Errors
    /// Fails if the CA has expired or is not valid yet.
    pub fn sign(&self, request: &SigningRequest, terms: &SigningOptions) -> Result<String, Error> {
        let mut params = request.params.clone();
        params.serial_number = Some(serial(terms.serial));
        self.period_for(terms.now_ms, terms.valid)?.apply_to(&mut params);
        Ok(params.signed_by(&request.key, &self.issuer).map_err(Error::Library)?.pem())
    }
}

/// Makes the serial number positive and free of leading zeros.
fn serial(mut number: [u8; 16]) -> SerialNumber {
    if let Some(first) = number.first_mut() {
        *first = (*first & 0x7f) | 0x40;
    }
    SerialNumber::from_slice(&number)
}

#[cfg(test)]
mod tests;
