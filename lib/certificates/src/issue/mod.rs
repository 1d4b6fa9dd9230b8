//! Issues certificates together with new private keys.
//!
//! A member is both TLS server and client, so its certificate has both extended key usages. Peers verify the
//! subject alternative names; the common name is only for display.

use std::{net::IpAddr, str::FromStr, time::Duration};

use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyUsagePurpose, SanType,
};

use crate::{CertificateAuthority, Error, PrivateKey, key::Signer, validity_period::ValidityPeriod};

/// Parameters of a certificate for both server and client authentication.
#[derive(Clone, Debug)]
pub struct Request {
    /// The common name.
    pub name: String,
    /// Subject alternative names: at least one DNS name or IP address.
    pub names: Vec<String>,
    /// The current Unix time in milliseconds.
    pub now_ms: u64,
    /// The validity, capped at the CA's expiry.
    pub valid: Duration,
}

/// A new certificate and its key.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate as PEM, without the CA's.
    pub certificate_pem: String,
    /// Its private key.
    pub key: PrivateKey,
}

/// Parameters of a client certificate.
#[derive(Clone, Debug)]
pub struct Client {
    /// The common name, which identifies the user.
    pub name: String,
    /// The organization, which identifies the user's group.
    pub organization: String,
    /// The current Unix time in milliseconds.
    pub now_ms: u64,
    /// The validity, capped at the CA's expiry.
    pub valid: Duration,
}

impl CertificateAuthority {
    /// Generates a key and a certificate for server and client authentication.
    pub fn issue(&self, request: &Request) -> Result<Issued, Error> {
        self.issue_for(request, self.period_for(request.now_ms, request.valid)?, true, &Signer::new()?)
    }

    /// Like [`Self::issue`], but the holder cannot authenticate as a client.
    pub fn issue_server(&self, request: &Request) -> Result<Issued, Error> {
        self.issue_for(request, self.period_for(request.now_ms, request.valid)?, false, &Signer::new()?)
    }

    /// Like [`Self::issue`], but valid from 1970 on, for a certificate that is kept. A wrong clock here, on a
    /// peer or at the CA's creation then cannot make it "not valid yet".
    pub fn issue_backdated(&self, request: &Request) -> Result<Issued, Error> {
        self.backdated_for(request, &Signer::new()?)
    }

    /// Like [`Self::issue_backdated`], for an existing key (PEM), so that a renewal replaces only one file.
    pub fn renew_backdated(&self, request: &Request, key: &str) -> Result<Issued, Error> {
        self.backdated_for(request, &Signer::from_pem(key)?)
    }

    fn backdated_for(&self, request: &Request, key: &Signer) -> Result<Issued, Error> {
        let now_ms = request.now_ms.max(self.period.from_s.saturating_mul(1000));
        let period = ValidityPeriod { from_s: 0, ..self.period_for(now_ms, request.valid)? };
        self.issue_for(request, period, true, key)
    }

    fn issue_for(
        &self,
        request: &Request,
        period: ValidityPeriod,
        is_client: bool,
        key: &Signer,
    ) -> Result<Issued, Error> {
        let mut params = CertificateParams::default();
        params.subject_alt_names = alt_names(&request.names)?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, request.name.as_str());
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        if is_client {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        }
        self.certify_key(params, period, key)
    }

    /// Generates a key and a client certificate.
    pub fn issue_client(&self, client: &Client) -> Result<Issued, Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, client.organization.as_str());
        params.distinguished_name.push(DnType::CommonName, client.name.as_str());
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.certify_key(params, self.period_for(client.now_ms, client.valid)?, &Signer::new()?)
    }

    fn certify_key(
        &self,
        mut params: CertificateParams,
        period: ValidityPeriod,
        key: &Signer,
    ) -> Result<Issued, Error> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        period.apply_to(&mut params);
        let certificate_pem = params.signed_by(key, &self.issuer).map_err(Error::Library)?.pem();
        Ok(Issued { certificate_pem, key: key.private() })
    }

    /// Returns the validity period for a new certificate. Fails unless the CA is valid at `now_ms`.
    pub(crate) fn period_for(&self, now_ms: u64, valid: Duration) -> Result<ValidityPeriod, Error> {
        let now_s = now_ms / 1000;
        if now_s < self.period.from_s || now_s >= self.period.until_s {
            return Err(Error::CaNotValid { name: self.name.clone() });
        }
        Ok(ValidityPeriod::new(now_ms, valid)?.within(self.period))
    }
}

fn alt_names(names: &[String]) -> Result<Vec<SanType>, Error> {
    if names.is_empty() {
        return Err(Error::Name(String::new()));
    }
    names.iter().map(|name| alt_name(name)).collect()
}

fn alt_name(name: &str) -> Result<SanType, Error> {
    if let Ok(address) = IpAddr::from_str(name) {
        return Ok(SanType::IpAddress(address));
    }
    let refused = || Error::Name(name.to_owned());
    if !is_dns_name(name) {
        return Err(refused());
    }
    name.try_into().map(SanType::DnsName).map_err(|_| refused())
}

/// Accepts labels of up to 63 letters, digits and inner hyphens, and 253 bytes in total. Wildcards are not
/// needed.
fn is_dns_name(name: &str) -> bool {
    let label = |label: &str| {
        let ends = !label.starts_with('-') && !label.ends_with('-');
        ends && (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    name.len() <= 253 && name.split('.').all(label)
}

#[cfg(test)]
mod tests;
