//! Microversion negotiation.
//!
//! A request without the header gets the oldest version, not the latest. Bays and baymodels are served at
//! every version, although Magnum removed them in 1.11; from 1.2 on, bay requests are asynchronous.

use http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::error::Error;

/// A version 1.x.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("1.{}", self.0)]
pub(crate) struct Version(pub(crate) u8);

/// The oldest version, and the default.
pub(crate) const MIN: Version = Version(1);
/// The newest.
pub(crate) const MAX: Version = Version(14);
/// [`MIN`] as text.
pub(crate) const MIN_TEXT: &str = "1.1";
/// [`MAX`] as text.
pub(crate) const MAX_TEXT: &str = "1.14";

/// Bays are created and updated asynchronously.
pub(crate) const ASYNCHRONOUS_BAYS: Version = Version(2);
/// Cluster updates can be rolled back.
pub(crate) const ROLLBACK: Version = Version(3);
/// Adds the resize action.
pub(crate) const RESIZE: Version = Version(7);
/// Adds the upgrade action.
pub(crate) const UPGRADE: Version = Version(8);
/// Adds node groups.
pub(crate) const NODE_GROUPS: Version = Version(9);
/// A cluster may have no workers, and an unknown template is 404.
pub(crate) const ZERO_NODES: Version = Version(10);
/// Adds credential rotation.
pub(crate) const CREDENTIALS: Version = Version(12);
/// A cluster shows `cluster_id` instead of `stack_id`.
pub(crate) const BACKEND_AS_CLUSTER_ID: Version = Version(13);

const HEADER: HeaderName = HeaderName::from_static("openstack-api-version");
const HEADER_MIN: HeaderName = HeaderName::from_static("openstack-api-minimum-version");
const HEADER_MAX: HeaderName = HeaderName::from_static("openstack-api-maximum-version");

/// The accepted service type names.
const NAMES: [&str; 3] =
    ["container-infra", "container-infrastructure", "container-infrastructure-management"];

impl Version {
    /// Returns the requested version.
    ///
    /// # Errors
    /// 406: with the usual error body for a malformed header, with Magnum's version body for an unsupported
    /// version.
    pub(crate) fn of(headers: &HeaderMap) -> Result<Self, Error> {
        let Some(value) = headers.get(HEADER) else { return Ok(MIN) };
        let unreadable = || {
            Error::not_acceptable(
                "OpenStack-API-Version must be one service name and one version, such as 'container-infra \
                 1.9'",
            )
        };
        let text = value.to_str().map_err(|_| unreadable())?;
        let mut words = text.split_ascii_whitespace();
        let name = words.next().ok_or_else(unreadable)?;
        let asked = words.next().ok_or_else(unreadable)?;
        if words.next().is_some() {
            return Err(unreadable());
        }
        if asked.eq_ignore_ascii_case("latest") {
            return Ok(MAX);
        }
        let (major, minor) = asked.split_once('.').ok_or_else(unreadable)?;
        let major = number(major).ok_or_else(unreadable)?;
        let minor = number(minor).ok_or_else(unreadable)?;
        if !NAMES.contains(&name) {
            return Err(unreadable());
        }
        match (major, u8::try_from(minor)) {
            (1, Ok(minor)) if (MIN..=MAX).contains(&Self(minor)) => Ok(Self(minor)),
            _ => Err(Error::version(asked)),
        }
    }
}

/// Parses up to six digits, without a sign.
fn number(text: &str) -> Option<u32> {
    let valid = !text.is_empty() && text.len() <= 6 && text.bytes().all(|byte| byte.is_ascii_digit());
    if valid { text.parse().ok() } else { None }
}

/// Sets the version headers: the supported range and the version served. With `None`, the requested version
/// is echoed.
pub(crate) fn stamp(headers: &mut HeaderMap, version: Option<Version>, request: &HeaderMap) {
    const WORD: &str = "container-infrastructure-management";
    headers.insert(HEADER_MIN, const { HeaderValue::from_static("container-infrastructure-management 1.1") });
    headers
        .insert(HEADER_MAX, const { HeaderValue::from_static("container-infrastructure-management 1.14") });
    headers.insert(header::VARY, const { HeaderValue::from_static("OpenStack-API-Version") });
    // Shared caches must not serve one caller's response to another.
    headers.append(header::VARY, const { HeaderValue::from_static("X-Auth-Token") });
    let value = match version {
        Some(MIN) => Some(const { HeaderValue::from_static("container-infrastructure-management 1.1") }),
        Some(MAX) => Some(const { HeaderValue::from_static("container-infrastructure-management 1.14") }),
        Some(version) => HeaderValue::try_from(format!("{WORD} {version}")).ok(),
        None => asked(request).and_then(|asked| HeaderValue::try_from(format!("{WORD} {asked}")).ok()),
    };
    if let Some(value) = value {
        headers.insert(HEADER, value);
    }
}

fn asked(request: &HeaderMap) -> Option<&str> {
    request.get(HEADER)?.to_str().ok()?.split_ascii_whitespace().nth(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(value: &str) -> Result<Version, Error> {
        let mut headers = HeaderMap::new();
        headers.insert(HEADER, HeaderValue::from_str(value).unwrap());
        Version::of(&headers)
    }

    #[test]
    fn the_header_names_one_version() {
        assert_eq!(Version::of(&HeaderMap::new()).unwrap(), MIN);
        assert_eq!(of("container-infra 1.9").unwrap(), Version(9));
        assert_eq!(of("container-infrastructure  1.14").unwrap(), MAX);
        assert_eq!(of("container-infra LATEST").unwrap(), MAX);
        assert_eq!(of("compute latest").unwrap(), MAX);
    }

    #[test]
    fn response_varies_by_version_and_token() {
        let mut headers = HeaderMap::new();
        stamp(&mut headers, Some(MIN), &HeaderMap::new());
        assert_eq!(
            headers.get_all(header::VARY).iter().collect::<Vec<_>>(),
            ["OpenStack-API-Version", "X-Auth-Token"]
        );
    }

    #[test]
    fn other_versions_are_not_acceptable() {
        for bad in [
            "",
            "1.3",
            "container-infra",
            "container-infra 1",
            "container-infra 1.x",
            "container-infra 1.1.1",
            "compute 1.1",
        ] {
            let error = of(bad).unwrap_err();
            assert_eq!(error.status(), 406, "{bad}");
            assert!(!error.to_string().contains("is not supported"), "{bad}");
        }
        assert_eq!(of("container-infra 1.1, compute 2.1").unwrap_err().status(), 406);
        for outside in
            ["container-infra 1.0", "container-infra 1.15", "container-infra 2.1", "container-infra 1.999"]
        {
            assert!(of(outside).unwrap_err().to_string().contains("is not supported"), "{outside}");
        }
    }
}
