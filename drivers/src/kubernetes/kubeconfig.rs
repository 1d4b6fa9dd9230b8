//! Reading a kubeconfig: where a server is and what it is shown.
//!
//! An operator's file, not a user's: files that it names are read. Programs that it would run to get a token are refused: what a member runs is
//! not a matter of such a file.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use input::{
    pem,
    yaml::{self, Node},
};

use crate::{
    access::{Access, Identity},
    error::Error,
};

/// A server as a kubeconfig describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// Its address.
    pub address: String,
    /// What it is shown.
    pub access: Access,
}

/// The server of the current context of a kubeconfig in a file.
pub fn read(path: &Path) -> Result<Server, Error> {
    let text = input::read(path).map_err(unreadable)?;
    let server = current_server(&text, path.parent().unwrap_or(Path::new(".")));
    server.map_err(|cause| Error::Refused(format!("kubeconfig {}: {cause}", path.display())))
}

/// The server of the current context; `folder`: where relative names of files begin.
pub fn parse(text: &str, folder: &Path) -> Result<Server, Error> {
    current_server(text, folder).map_err(|cause| Error::Refused(format!("kubeconfig: {cause}")))
}

fn unreadable(error: input::Error) -> Error {
    Error::Refused(format!("kubeconfig {error}"))
}

/// Only the current context is interpreted, so other entries may have any shape.
fn current_server(text: &str, directory: &Path) -> Result<Server, String> {
    let file = yaml::document(text).map_err(|error| error.to_string())?.ok_or("the file is empty")?;
    let name = field(&file, "current-context")?.ok_or("there is no current context; set one with `kubectl config use-context`")?;
    let context = named(&file, "context", name).ok_or_else(|| format!("there is no current context: {name} is not in contexts"))?;
    let name = field(context, "cluster")?.ok_or("the current context names no cluster")?;
    let cluster = named(&file, "cluster", name).ok_or_else(|| format!("the cluster {name} is not in clusters"))?;
    let address = field(cluster, "server")?.ok_or_else(|| format!("the cluster {name} has no server"))?.to_owned();
    if field(cluster, "insecure-skip-tls-verify")?.is_some_and(|flag| !["false", "no", "n", "off"].contains(&flag.to_lowercase().as_str()))
    {
        return Err("insecure-skip-tls-verify asks not to check the server's certificate; set certificate-authority instead".to_owned());
    }
    let authority = pem_field(cluster, "certificate-authority", directory, pem::certificates)?;
    let identity = match field(context, "user")?.map(|name| (name, named(&file, "user", name))) {
        Some((_, Some(user))) => identity(user, directory)?,
        Some((name, None)) if address.starts_with("https://") => return Err(format!("the user {name} is not in users")),
        _ => Identity::Nobody,
    };
    Ok(Server { address, access: Access { authority, identity } })
}

fn identity(user: &Node, directory: &Path) -> Result<Identity, String> {
    if let Some(key) = ["exec", "auth-provider"].into_iter().find(|key| user.get(key).is_some()) {
        return Err(format!("{key} names a program that issues tokens, which is not run; use a token or a client certificate"));
    }
    let certificate = pem_field(user, "client-certificate", directory, pem::certificates)?;
    let key = pem_field(user, "client-key", directory, |bytes| pem::private_key(bytes).map(|key| key.to_string()))?;
    let incomplete = certificate.is_some() != key.is_some();
    if let (Some(certificate), Some(key)) = (certificate, key) {
        return Ok(Identity::Certificate { certificate, key });
    }
    if let Some(token) = field(user, "token")? {
        return Ok(Identity::Token(token.trim().to_owned()));
    }
    if let Some(path) = field(user, "tokenFile")? {
        let token = input::read_token(&directory.join(path)).map_err(|error| format!("tokenFile {error}"))?;
        return Ok(Identity::Token(token.to_string()));
    }
    match (field(user, "username")?, field(user, "password")?) {
        (Some(user), Some(password)) => Ok(Identity::Password { user: user.to_owned(), password: password.to_owned() }),
        _ if incomplete => Err("the user needs both client-certificate and client-key".to_owned()),
        _ => Ok(Identity::Nobody),
    }
}

/// The settings of the cluster, context or user with this name. An entry without settings stands for itself.
fn named<'a>(file: &'a Node, kind: &str, name: &str) -> Option<&'a Node> {
    let entries = file.get(&format!("{kind}s"))?.items()?;
    let entry = entries.iter().find(|entry| entry.get("name").and_then(Node::text) == Some(name))?;
    Some(entry.get(kind).unwrap_or(entry))
}

/// A string field. As in kubectl, an empty one counts as absent.
fn field<'a>(node: &'a Node, key: &str) -> Result<Option<&'a str>, String> {
    let Some(value) = node.get(key) else { return Ok(None) };
    let text = value.text().ok_or_else(|| format!("line {}: {key} must be a string", value.line))?;
    Ok(Some(text).filter(|text| !text.is_empty()))
}

/// PEM from `KEY-data` in base64, or from the file that `KEY` names.
fn pem_field(
    node: &Node,
    key: &str,
    directory: &Path,
    convert: fn(&[u8]) -> Result<String, input::Error>,
) -> Result<Option<String>, String> {
    if let Some(data) = field(node, &format!("{key}-data"))? {
        let bytes = BASE64.decode(data.split_whitespace().collect::<String>());
        let bytes = bytes.map_err(|_| format!("{key}-data is not valid base64; it must be the output of `base64 FILE`"))?;
        return convert(&bytes).map(Some).map_err(|error| format!("{key}-data: {error}"));
    }
    field(node, key)?.map(|path| input::read_with(&directory.join(path), convert).map_err(|error| format!("{key} {error}"))).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(cluster: &str, user: &str) -> String {
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: c\nclusters: [{{name: k, cluster: {{server: \"https://10.0.0.5:6443\"{cluster}}}}}]\n\
             contexts: [{{name: c, context: {{cluster: k, user: u}}}}]\nusers: [{{name: u, user: {{{user}}}}}]\n"
        )
    }

    fn server(cluster: &str, user: &str) -> Result<Server, Error> {
        parse(&text(cluster, user), Path::new("/nowhere"))
    }

    #[test]
    fn what_a_server_is_shown_is_read() {
        let [certificate, key] =
            ["CERTIFICATE", "PRIVATE KEY"].map(|label| format!("-----BEGIN {label}-----\nQUJD\n-----END {label}-----\n"));
        let [certificate_data, key_data] = [&certificate, &key].map(|pem| BASE64.encode(format!("\u{feff}{pem}")));
        let with = server(
            &format!(", certificate-authority-data: {certificate_data}"),
            &format!("client-certificate-data: {certificate_data}, client-key-data: {key_data}"),
        )
        .unwrap();
        assert_eq!((with.address.as_str(), with.access.authority.as_ref()), ("https://10.0.0.5:6443", Some(&certificate)));
        assert_eq!(with.access.identity, Identity::Certificate { certificate, key });
        assert_eq!(server("", "token: t").unwrap().access.identity, Identity::Token("t".to_owned()));
        assert_eq!(server("", "").unwrap().access.identity, Identity::Nobody);
        let password = Identity::Password { user: "a".to_owned(), password: "b".to_owned() };
        assert_eq!(server("", "username: a, password: b").unwrap().access.identity, password);
    }

    #[test]
    fn a_kubeconfig_is_read_as_kubectl_writes_it() {
        let plain = text(", certificate-authority-data: ''", "token: 0070, client-key: '', exec: null");
        let saved = format!("\u{feff}{}preferences: {{}}\n---\n", plain.replace("clusters: [", "clusters: [{name: old, cluster: null}, "));
        let server = parse(&saved.replace('\n', "\r\n"), Path::new("/")).unwrap();
        assert_eq!(server.access, Access { authority: None, identity: Identity::Token("0070".to_owned()) });
        let misspelt = parse(&plain.replace("user: u}", "user: v}"), Path::new("/")).unwrap_err().to_string();
        assert!(misspelt.contains("the user v is not in users"), "{misspelt}");
    }

    #[test]
    fn what_is_not_done_is_refused_in_words() {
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
        assert!(parse("current-context: x", Path::new("/")).unwrap_err().to_string().contains("no current context"));
        assert!(parse("[", Path::new("/")).is_err());
    }
}
