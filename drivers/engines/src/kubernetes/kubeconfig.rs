//! Reads a server's address and credentials from a kubeconfig.
//!
//! The file comes from the operator, so the files that it refers to are read. Exec and auth-provider plugins
//! are rejected: a kubeconfig must not make a member run programs.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use drivers_core::{Access, Error, Identity};
use input::{
    pem,
    yaml::{self, Node},
};
use kube::config::{AuthInfo, Kubeconfig};
use secrecy::{ExposeSecret as _, SecretString};

/// The fields for which a type error names the line, with or without the suffix `-data`.
const STRING_FIELDS: [&str; 9] = [
    "current-context",
    "server",
    "certificate-authority",
    "client-certificate",
    "client-key",
    "token",
    "tokenFile",
    "username",
    "password",
];

/// The server of a kubeconfig's current context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// The URL of the API server.
    pub address: String,
    /// The CA and the credentials.
    pub access: Access,
}

/// Reads a kubeconfig file and returns the server of its current context.
pub fn read(path: &Path) -> Result<Server, Error> {
    let text = input::read(path).map_err(unreadable)?;
    let server = current_server(&text, path.parent().unwrap_or(Path::new(".")));
    server.map_err(|cause| Error::Refused(format!("kubeconfig {}: {cause}", path.display())))
}

/// As [`read`], for the file's text. Relative paths are resolved against `dir`.
pub fn parse(text: &str, dir: &Path) -> Result<Server, Error> {
    current_server(text, dir).map_err(|cause| Error::Refused(format!("kubeconfig: {cause}")))
}

fn unreadable(error: input::Error) -> Error {
    Error::Refused(format!("kubeconfig {error}"))
}

/// Resolves the current context. `kube::Config` is bypassed: it reads referenced files without `input`'s
/// decoding, and accepts exec plugins.
fn current_server(text: &str, directory: &Path) -> Result<Server, String> {
    let file = load(text)?;
    let name = non_empty(file.current_context.as_deref())
        .ok_or("there is no current context; set one with `kubectl config use-context`")?;
    let context = file.contexts.iter().find(|entry| entry.name == name);
    let context = context.ok_or_else(|| format!("there is no current context: {name} is not in contexts"))?;
    let context = context
        .context
        .as_ref()
        .filter(|context| !context.cluster.is_empty())
        .ok_or("the current context names no cluster")?;

    let name = &context.cluster;
    let cluster = file
        .clusters
        .iter()
        .find(|entry| entry.name == *name)
        .ok_or_else(|| format!("the cluster {name} is not in clusters"))?;
    let cluster = cluster.cluster.clone().unwrap_or_default();
    let address = non_empty(cluster.server.as_deref())
        .ok_or_else(|| format!("the cluster {name} has no server"))?
        .to_owned();
    if cluster.insecure_skip_tls_verify == Some(true) {
        return Err("insecure-skip-tls-verify asks not to check the server's certificate; set \
                    certificate-authority instead"
            .to_owned());
    }
    let source = PemSource {
        data: cluster.certificate_authority_data.as_deref(),
        path: cluster.certificate_authority.as_deref(),
    };
    let authority = read_pem("certificate-authority", source, directory, pem::certificates)?;

    let user = non_empty(context.user.as_deref())
        .map(|name| (name, file.auth_infos.iter().find(|entry| entry.name == name)));
    let identity = match user {
        Some((_, Some(entry))) => identity(&entry.auth_info.clone().unwrap_or_default(), directory)?,
        Some((name, None)) if address.starts_with("https://") => {
            return Err(format!("the user {name} is not in users"));
        }
        _ => Identity::Anonymous,
    };
    if let Some((name, _)) = user {
        if file.auth_infos.iter().filter(|entry| entry.name == name).count() > 1 {
            tracing::warn!(user = name, "the kubeconfig has several users of this name; using the first");
        }
        if matches!(identity, Identity::Anonymous) {
            tracing::warn!(
                user = name,
                "the kubeconfig has no credentials for this user; connecting anonymously"
            );
        }
    }
    Ok(Server { address, access: Access { authority, identity } })
}

/// Parses with kube's loader. Its errors quote the file, secrets included, so ours come from `input`, which
/// also bounds the document's size.
fn load(text: &str) -> Result<Kubeconfig, String> {
    let document = yaml::document(text).map_err(|error| error.to_string())?.ok_or("the file is empty")?;
    Kubeconfig::from_yaml(&input::normalize(text)).map_err(|_| {
        let fallback = "a field is missing, duplicated or of the wrong type; rewrite the file with `kubectl \
                        config view --minify --raw`";
        find_non_string(&document).unwrap_or_else(|| fallback.to_owned())
    })
}

/// Describes the first of the [`STRING_FIELDS`] that holds a list or a mapping.
fn find_non_string(node: &Node) -> Option<String> {
    let in_mapping = node.entries().into_iter().find_map(|(key, value)| {
        if STRING_FIELDS.contains(&key.trim_end_matches("-data"))
            && !value.is_null()
            && value.text().is_none()
        {
            return Some(format!("line {}: {key} must be a string", value.line));
        }
        find_non_string(value)
    });
    in_mapping.or_else(|| node.items()?.iter().find_map(find_non_string))
}

fn identity(user: &AuthInfo, directory: &Path) -> Result<Identity, String> {
    if user.exec.is_some() || user.auth_provider.is_some() {
        let key = if user.exec.is_some() { "exec" } else { "auth-provider" };
        return Err(format!(
            "{key} names a program that issues tokens, which is not run; use a token or a client certificate"
        ));
    }
    let source =
        PemSource { data: user.client_certificate_data.as_deref(), path: user.client_certificate.as_deref() };
    let certificate = read_pem("client-certificate", source, directory, pem::certificates)?;
    let source = PemSource { data: expose(user.client_key_data.as_ref()), path: user.client_key.as_deref() };
    let key = read_pem("client-key", source, directory, |bytes| {
        pem::private_key(bytes).map(|key| key.to_string())
    })?;
    let incomplete = certificate.is_some() != key.is_some();
    if let (Some(certificate), Some(key)) = (certificate, key) {
        return Ok(Identity::Certificate { certificate, key });
    }
    if let Some(token) = expose(user.token.as_ref()) {
        return Ok(Identity::Token(token.trim().to_owned()));
    }
    if let Some(path) = non_empty(user.token_file.as_deref()) {
        let token = input::read_token(&directory.join(path)).map_err(|error| format!("tokenFile {error}"))?;
        if token.is_empty() {
            return Err(format!("tokenFile {path} is empty"));
        }
        return Ok(Identity::Token(token.to_string()));
    }
    match (non_empty(user.username.as_deref()), expose(user.password.as_ref())) {
        (Some(user), Some(password)) => {
            Ok(Identity::Password { user: user.to_owned(), password: password.to_owned() })
        }
        _ if incomplete => Err("the user needs both client-certificate and client-key".to_owned()),
        _ => Ok(Identity::Anonymous),
    }
}

/// As in kubectl, an empty string counts as absent.
fn non_empty(text: Option<&str>) -> Option<&str> {
    text.filter(|text| !text.is_empty())
}

fn expose(secret: Option<&SecretString>) -> Option<&str> {
    non_empty(secret.map(SecretString::expose_secret))
}

/// The two fields in which a kubeconfig can give a certificate or a key.
struct PemSource<'a> {
    data: Option<&'a str>,
    path: Option<&'a str>,
}

/// Reads PEM from the base64 in `KEY-data`, or else from the file that `KEY` names.
fn read_pem(
    key: &str,
    source: PemSource<'_>,
    directory: &Path,
    convert: fn(&[u8]) -> Result<String, input::Error>,
) -> Result<Option<String>, String> {
    if let Some(data) = non_empty(source.data) {
        let bytes = BASE64.decode(data.split_whitespace().collect::<String>());
        let bytes = bytes
            .map_err(|_| format!("{key}-data is not valid base64; it must be the output of `base64 FILE`"))?;
        return convert(&bytes).map(Some).map_err(|error| format!("{key}-data: {error}"));
    }
    let Some(path) = non_empty(source.path) else { return Ok(None) };
    let pem = input::read_with(&directory.join(path), convert).map_err(|error| format!("{key} {error}"))?;
    Ok(Some(pem))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(cluster: &str, user: &str) -> String {
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: c\n\
             clusters: [{{name: k, cluster: {{server: \"https://10.0.0.5:6443\"{cluster}}}}}]\n\
             contexts: [{{name: c, context: {{cluster: k, user: u}}}}]\n\
             users: [{{name: u, user: {{{user}}}}}]\n"
        )
    }

    fn server(cluster: &str, user: &str) -> Result<Server, Error> {
        parse(&text(cluster, user), Path::new("/nowhere"))
    }

    #[test]
    fn kubeconfig_credentials_are_read() {
        let [certificate, key] = ["CERTIFICATE", "PRIVATE KEY"]
            .map(|label| format!("-----BEGIN {label}-----\nQUJD\n-----END {label}-----\n"));
        let [certificate_data, key_data] =
            [&certificate, &key].map(|pem| BASE64.encode(format!("\u{feff}{pem}")));
        let with = server(
            &format!(", certificate-authority-data: {certificate_data}"),
            &format!("client-certificate-data: {certificate_data}, client-key-data: {key_data}"),
        )
        .unwrap();
        assert_eq!(
            (with.address.as_str(), with.access.authority.as_ref()),
            ("https://10.0.0.5:6443", Some(&certificate))
        );
        assert_eq!(with.access.identity, Identity::Certificate { certificate, key });
        assert_eq!(server("", "token: t").unwrap().access.identity, Identity::Token("t".to_owned()));
        assert_eq!(server("", "").unwrap().access.identity, Identity::Anonymous);
        let password = Identity::Password { user: "a".to_owned(), password: "b".to_owned() };
        assert_eq!(server("", "username: a, password: b").unwrap().access.identity, password);
    }

    #[test]
    fn a_kubeconfig_is_read_as_kubectl_writes_it() {
        let plain = text(", certificate-authority-data: ''", "token: 0070, client-key: '', exec: null");
        let saved = format!(
            "\u{feff}{}preferences: {{}}\n---\n",
            plain.replace("clusters: [", "clusters: [{name: old, cluster: null}, ")
        );
        let server = parse(&saved.replace('\n', "\r\n"), Path::new("/")).unwrap();
        assert_eq!(server.access, Access { authority: None, identity: Identity::Token("0070".to_owned()) });
        let misspelt = parse(&plain.replace("user: u}", "user: v}"), Path::new("/")).unwrap_err().to_string();
        assert!(misspelt.contains("the user v is not in users"), "{misspelt}");
    }

    #[test]
    fn an_empty_token_file_is_refused() {
        let error = server("", "tokenFile: /dev/null").unwrap_err().to_string();
        assert!(error.contains("tokenFile /dev/null is empty"), "{error}");
    }

    #[test]
    fn errors_quote_no_secret() {
        for user in ["token: [planted]", "token: planted, as-groups: planted"] {
            let error = server("", user).unwrap_err().to_string();
            assert!(!error.contains("planted"), "{error}");
        }
    }

    #[test]
    fn unsupported_kubeconfig_features_give_clear_errors() {
        for (cluster, user, words) in [
            (", insecure-skip-tls-verify: true", "", "not to check"),
            ("", "exec: {command: sh}", "not run"),
            ("", "tokenFile: token", "/nowhere/token"),
            (", certificate-authority: ca.pem", "", "/nowhere/ca.pem"),
            (", certificate-authority-data: \"?\"", "", "not valid base64"),
            (", certificate-authority-data: QUJD", "", "not in PEM form"),
            ("", "token: [secret]", "line 6: token must be a string"),
        ] {
            let error = server(cluster, user).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
        assert!(
            parse("current-context: x", Path::new("/"))
                .unwrap_err()
                .to_string()
                .contains("no current context")
        );
        assert!(parse("[", Path::new("/")).is_err());
    }
}
