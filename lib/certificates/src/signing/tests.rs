//! Valid and forged signing requests. An independent library verifies the resulting certificates.

use std::sync::Arc;

use rcgen::{
    BasicConstraints, CustomExtension, DistinguishedName, DnType, ExtendedKeyUsagePurpose, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, PKCS_RSA_SHA256, SanType,
    SignatureAlgorithm,
};
use rustls::{RootCertStore, crypto::aws_lc_rs, server::WebPkiClientVerifier};
use rustls_pki_types::{CertificateDer, UnixTime, pem::PemObject as _};
use x509_parser::{pem::parse_x509_pem, prelude::X509Certificate};

use super::*;

const NOW_MS: u64 = 1_800_000_000_000;
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
const TERMS: SigningOptions = SigningOptions { now_ms: NOW_MS, valid: YEAR, serial: [0x81; 16] };

fn authority() -> CertificateAuthority {
    CertificateAuthority::with_validity("circle", NOW_MS, 5 * YEAR).unwrap()
}

fn subject(attributes: &[(DnType, &str)]) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    for (kind, value) in attributes {
        params.distinguished_name.push(kind.clone(), *value);
    }
    params
}

fn admin() -> CertificateParams {
    subject(&[(DnType::CommonName, "admin"), (DnType::OrganizationName, "system:masters")])
}

/// An administrator's request, modified.
fn changed(change: impl FnOnce(&mut CertificateParams)) -> CertificateParams {
    let mut params = admin();
    change(&mut params);
    params
}

fn pem_with(params: &CertificateParams, algorithm: &'static SignatureAlgorithm) -> String {
    params.serialize_request(&KeyPair::generate_for(algorithm).unwrap()).unwrap().pem().unwrap()
}

fn pem(params: &CertificateParams) -> String {
    pem_with(params, &PKCS_ECDSA_P256_SHA256)
}

fn with_extension(oid: &[u64], critical: bool, content: &[u8]) -> String {
    let mut extension = CustomExtension::from_oid_content(oid, content.to_vec());
    extension.set_criticality(critical);
    pem(&changed(|params| params.custom_extensions = vec![extension]))
}

fn why(text: &str) -> String {
    SigningRequest::from_pem(text).unwrap_err().to_string()
}

fn sign(authority: &CertificateAuthority, text: &str) -> String {
    authority.sign(&SigningRequest::from_pem(text).unwrap(), &TERMS).unwrap()
}

/// Parses a certificate for inspection.
fn look<T>(certificate: &str, look: impl FnOnce(&X509Certificate<'_>) -> T) -> T {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).unwrap();
    look(&pem.parse_x509().unwrap())
}

fn accepted_as_client(authority: &CertificateAuthority, certificate: &str) -> bool {
    let der = |text: &str| CertificateDer::from_pem_slice(text.as_bytes()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(der(authority.certificate_pem())).unwrap();
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build().unwrap();
    let now = UnixTime::since_unix_epoch(Duration::from_millis(NOW_MS));
    verifier.verify_client_cert(&der(certificate), &[], now).is_ok()
}

#[test]
fn keys_of_all_common_kinds_are_signed() {
    let authority = authority();
    for algorithm in [&PKCS_RSA_SHA256, &PKCS_ECDSA_P256_SHA256, &PKCS_ECDSA_P384_SHA384, &PKCS_ED25519] {
        let certificate = sign(&authority, &pem_with(&admin(), algorithm));
        assert!(accepted_as_client(&authority, &certificate), "{algorithm:?}");
        assert!(!accepted_as_client(&self::authority(), &certificate), "another circle");
        look(&certificate, |parsed| {
            assert_eq!(parsed.subject().to_string(), "CN=admin, O=system:masters");
            assert!(!parsed.is_ca() && parsed.basic_constraints().unwrap().is_some());
            assert_eq!(parsed.raw_serial(), [&[0x41], [0x81; 15].as_slice()].concat());
            assert_eq!(
                parsed.validity().not_after.timestamp(),
                i64::try_from(NOW_MS / 1000 + YEAR.as_secs()).unwrap()
            );
        });
    }
}

#[test]
fn names_and_usages_are_copied() {
    let mut params = admin();
    params.subject_alt_names =
        vec![SanType::DnsName("*.example".try_into().unwrap()), SanType::IpAddress([192, 0, 2, 1].into())];
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let authority = authority();
    let certificate = sign(&authority, &pem(&params));
    assert!(!accepted_as_client(&authority, &certificate), "it asked to be a server only");
    look(&certificate, |parsed| {
        assert_eq!(parsed.subject_alternative_name().unwrap().unwrap().value.general_names.len(), 2);
        assert_eq!(parsed.key_usage().unwrap().unwrap().value.flags, 0b101);
        assert!(parsed.extended_key_usage().unwrap().unwrap().value.server_auth);
    });
}

#[test]
fn ca_rights_are_never_granted() {
    let critical = changed(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained));
    assert!(why(&pem(&critical)).contains("marks CA:TRUE as critical"));
    let usage = changed(|params| params.key_usages = vec![KeyUsagePurpose::KeyCertSign]);
    assert!(why(&pem(&usage)).contains("key usage"));
    // If not critical, it is dropped.
    let plain = sign(&authority(), &with_extension(&[2, 5, 29, 19], false, &[0x30, 0x03, 0x01, 0x01, 0xff]));
    assert!(!look(&plain, |parsed| parsed.is_ca()));
    let usage = sign(&authority(), &with_extension(&[2, 5, 29, 15], false, &[0x03, 0x02, 0x01, 0x86]));
    assert_eq!(
        look(&usage, |parsed| parsed.key_usage().unwrap().unwrap().value.flags),
        1,
        "digitalSignature alone is left"
    );
}

#[test]
fn unknown_extensions_are_left_out_or_refused() {
    const POLICIES: [u64; 4] = [2, 5, 29, 54];
    let certificate = sign(&authority(), &with_extension(&POLICIES, false, &[0x02, 0x01, 0x00]));
    let of_authority = |parsed: &X509Certificate<'_>| {
        parsed.extensions().iter().any(|found| found.oid.to_id_string() == "2.5.29.54")
    };
    assert!(!look(&certificate, of_authority));
    assert!(
        why(&with_extension(&POLICIES, true, &[0x02, 0x01, 0x00]))
            .contains("marks extension 2.5.29.54 as critical")
    );
    assert!(why(&with_extension(&[2, 5, 29, 15], false, &[0x02, 0x01, 0x00])).contains("cannot be read"));
    let ocsp = changed(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::OcspSigning]);
    assert!(look(&sign(&authority(), &pem(&ocsp)), |parsed| parsed.extended_key_usage().unwrap().is_none()));
}

#[test]
fn subjects_must_be_plain_and_not_empty() {
    assert!(why(&pem(&subject(&[]))).contains("subject is empty"));
    assert!(why(&pem(&subject(&[(DnType::CommonName, "a\u{7}b")]))).contains("control character"));
    assert!(why(&pem(&subject(&[(DnType::CommonName, "")]))).contains("1 to 255"));
    assert!(why(&pem(&subject(&[(DnType::CommonName, &"x".repeat(256))]))).contains("1 to 255"));
    // The same attribute under two names of the library is one attribute.
    let twice = subject(&[(DnType::OrganizationName, "a"), (DnType::CustomDnType(vec![2, 5, 4, 10]), "b")]);
    assert!(why(&pem(&twice)).contains("same attribute twice"));
    assert!(
        why(&pem(&subject(&[(DnType::CustomDnType(vec![1, 3, 6, 1]), "b")])))
            .contains("attribute of an unsupported type")
    );
    let kubelet =
        subject(&[(DnType::OrganizationName, "system:nodes"), (DnType::CommonName, "system:node:ä")]);
    assert_eq!(
        look(&sign(&authority(), &pem(&kubelet)), |parsed| parsed.subject().to_string()),
        "O=system:nodes, CN=system:node:ä"
    );
}

#[test]
fn malformed_csr_is_refused() {
    let good = pem(&admin());
    for (text, word) in [
        ("", "not in PEM form"),
        ("nonsense", "not in PEM form"),
        (authority().certificate_pem(), "it is a CERTIFICATE"),
        ("-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n", "cannot be read"),
        ("x".repeat(TEXT_MAX + 1).as_str(), "longer than"),
    ] {
        assert!(why(text).contains(word), "{text}: {}", why(text));
    }
    for saved in [
        format!("\u{feff}{good}"),
        good.replace('\n', "\r"),
        good.replace('\n', "\r\n  "),
        good.replace('\n', " "),
    ] {
        SigningRequest::from_pem(&saved).unwrap();
    }
    // The legacy label is accepted too.
    SigningRequest::from_pem(&good.replace("CERTIFICATE REQUEST", "NEW CERTIFICATE REQUEST")).unwrap();
}

#[test]
fn a_request_must_be_signed_with_its_own_key() {
    // The last bytes are the signature: another request's does not fit.
    let der = |text: &str| parse_x509_pem(text.as_bytes()).unwrap().1.contents;
    let mut forged = der(&pem(&admin()));
    let last = forged.len() - 1;
    forged[last] ^= 1;
    let text = format!(
        "-----BEGIN CERTIFICATE REQUEST-----\n{}\n-----END CERTIFICATE REQUEST-----\n",
        base64(&forged)
    );
    assert!(why(&text).contains("not signed with its own key"), "{}", why(&text));
    // In the middle it is the subject that was changed after the signature.
    let mut forged = der(&pem(&admin()));
    let place = forged.windows(5).position(|window| window == b"admin").unwrap();
    forged[place] = b'A';
    let text = format!(
        "-----BEGIN CERTIFICATE REQUEST-----\n{}\n-----END CERTIFICATE REQUEST-----\n",
        base64(&forged)
    );
    assert!(why(&text).contains("not signed with its own key"), "{}", why(&text));
}

fn base64(bytes: &[u8]) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let number = chunk.iter().fold(0_usize, |number, byte| number << 8 | usize::from(*byte))
            << (8 * (3 - chunk.len()));
        for place in 0..4 {
            let letter = LETTERS[number >> (18 - 6 * place) & 63];
            text.push(if place > chunk.len() { '=' } else { char::from(letter) });
        }
    }
    text
}

#[test]
fn weak_keys_and_past_expiry_are_refused() {
    let late = SigningOptions { now_ms: NOW_MS + 6 * 365 * 24 * 3600 * 1000, ..TERMS };
    let request = SigningRequest::from_pem(&pem(&admin())).unwrap();
    assert!(matches!(authority().sign(&request, &late), Err(Error::CaNotValid { .. })));
    // 1024 bits, made with OpenSSL.
    assert!(why(include_str!("weak.pem")).contains("2048 to 8192"), "{}", why(include_str!("weak.pem")));
}

#[test]
fn a_client_is_admitted_with_a_key_of_its_own() {
    let authority = authority();
    let client = crate::Client {
        name: "admin".to_owned(),
        organization: "system:masters".to_owned(),
        now_ms: NOW_MS,
        valid: 10 * YEAR,
    };
    let issued = authority.issue_client(&client).unwrap();
    assert!(accepted_as_client(&authority, &issued.certificate_pem));
    look(&issued.certificate_pem, |parsed| {
        assert_eq!(parsed.subject().to_string(), "O=system:masters, CN=admin");
        assert_eq!(
            parsed.validity().not_after.timestamp(),
            i64::try_from(authority.period.until_s).unwrap(),
            "never longer than its authority"
        );
    });
    KeyPair::from_pem(issued.key.pem()).unwrap();
}
