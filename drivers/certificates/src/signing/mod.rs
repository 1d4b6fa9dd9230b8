//! Signing what others ask for: a request (PKCS #10) names a subject, a key and extensions, and shows that its sender has the key.
//!
//! The subject is taken as it is, because it is whom the certificate stands for in its circle; so whoever may have something signed is
//! decided by the caller. Everything else is checked:
//!
//! * the subject's attributes are plain texts, few and short, and each stands there once;
//! * the key is one that can be used safely, and its owner has signed the request with it;
//! * of the extensions only names, usages and basic constraints are taken over, and of the usages only those that let nobody sign
//!   further. What is not taken over is left out if it was optional, and refused if it was critical: then the sender would rely on it.

mod extensions;
mod subject;

use std::time::Duration;

use rcgen::{CertificateParams, IsCa, PublicKeyData as _, SerialNumber, SubjectPublicKeyInfo};
use x509_parser::{
    certification_request::{X509CertificationRequest, X509CertificationRequestInfo},
    prelude::FromDer as _,
    public_key::PublicKey,
};

use crate::{Authority, Error};

/// The longest text of a request.
const TEXT_MAX: usize = 64 << 10;

/// Bits of RSA keys that are signed.
const RSA_BITS: std::ops::RangeInclusive<usize> = 2048..=8192;

/// A request that was read and checked.
#[derive(Clone, Debug)]
pub struct SigningRequest {
    params: CertificateParams,
    key: SubjectPublicKeyInfo,
}

fn refused<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error::Request(why.into()))
}

impl SigningRequest {
    /// Reads a request in PEM.
    ///
    /// # Errors
    /// If it is none, was not signed with its own key, or asks for what is not signed here.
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
            Ok(_) => return refused("something follows it"),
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

/// The key of a request, if its owner has signed it and it is one to rely on.
fn key(request: &X509CertificationRequest<'_>) -> Result<SubjectPublicKeyInfo, Error> {
    let info: &X509CertificationRequestInfo<'_> = &request.certification_request_info;
    if let Ok(PublicKey::RSA(key)) = info.subject_pki.parsed()
        && !RSA_BITS.contains(&key.key_size())
    {
        return refused(format!("its RSA key must have {} to {} bits", RSA_BITS.start(), RSA_BITS.end()));
    }
    if request.verify_signature().is_err() {
        return refused("it is not signed with its own key, or in a way that is not known here");
    }
    let key = SubjectPublicKeyInfo::from_der(info.subject_pki.raw);
    // What is signed must be the key that was sent, to the last bit.
    match key.ok().filter(|key| key.subject_public_key_info() == info.subject_pki.raw) {
        Some(key) => Ok(key),
        None => refused("its key is of a kind that is not signed here"),
    }
}

/// What the sender does not decide.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// Wall clock, milliseconds since 1970.
    pub now_ms: u64,
    /// For how long; never longer than the authority itself.
    pub valid: Duration,
    /// A random number: two certificates of one authority never have the same.
    pub serial: [u8; 16],
}

impl Authority {
    /// Signs what was asked for; a certificate in PEM. Its subject is the one of the request: whether its sender may have it is for the
    /// caller to say.
    ///
    /// # Errors
    /// If the authority is not valid now.
    pub fn sign(&self, request: &SigningRequest, terms: &Terms) -> Result<String, Error> {
        let mut params = request.params.clone();
        params.serial_number = Some(serial(terms.serial));
        self.span_of(terms.now_ms, terms.valid)?.stamp(&mut params);
        Ok(params.signed_by(&request.key, &self.issuer).map_err(Error::Library)?.pem())
    }
}

/// A serial number is positive and begins with no zero.
fn serial(mut number: [u8; 16]) -> SerialNumber {
    if let Some(first) = number.first_mut() {
        *first = (*first & 0x7f) | 0x40;
    }
    SerialNumber::from_slice(&number)
}

#[cfg(test)]
mod tests;
