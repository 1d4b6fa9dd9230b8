//! Input files as Windows editors save them.

use std::{fs, path::Path};

use node::base::config::{Config, Sources};
use openstack_client::Credentials;

use crate::{Member, complaint, run, said};

/// Writes a text as `>` does in Windows PowerShell: UTF-16 with a byte order mark and CRLF.
fn save(path: &Path, text: &str) -> String {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    fs::write(path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    path.display().to_string()
}

#[test]
fn resaved_secrets_keep_their_value() {
    let directory = tempfile::tempdir().unwrap();
    let secret = save(&directory.path().join("secret"), "pä ss\n");
    let file = directory.path().join("jeroboam.toml");
    let keystone = format!("auth_url = 'http://127.0.0.1:1'\nusername = 'u'\npassword_file = '{secret}'");
    save(
        &file,
        &format!("[peer]\ninsecure = true\n[cluster]\ntoken_file = '{secret}'\n[keystone]\n{keystone}\n"),
    );
    let config = Config::load(&Sources { file: Some(file), ..Sources::default() }).unwrap();
    assert_eq!(config.cluster.token.unwrap().expose(), "pä ss");
    assert!(
        matches!(config.keystone.unwrap().credentials, Credentials::Account(account) if account.password().first().expose() == "pä ss")
    );
}

#[test]
fn a_member_starts_from_resaved_certificates_keys_and_tokens() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    let resave = |directory: &Path| {
        for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
            save(&path, &fs::read_to_string(&path).unwrap());
        }
    };
    said(&run(&["pki", "init", "--dir", pki.to_str().unwrap()]));
    resave(&pki);
    let mut member = Member::secure(directory.path(), &pki, 1);
    resave(&pki.join("member-1"));
    let tokens = save(
        &directory.path().join("tokens.toml"),
        "[[token]]\ntoken = 't'\nproject_id = 'p'\nuser_id = 'u'\n",
    );
    member.start(&["--bootstrap", "--set", &format!("api.tokens={tokens}")]);
    member.status();
}

#[test]
fn policy_check_exits_with_1_on_denial_and_2_on_a_broken_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("policy.yaml");
    let setting = format!("--set=api.policy={}", save(&path, "# closed\ncluster:create: '!'\n"));
    let check = |rule| run(&["policy", "check", rule, "--role", "member", &setting]);
    assert_eq!(
        (check("cluster:get").status.code(), check("cluster:create").status.code()),
        (Some(0), Some(1))
    );
    fs::write(&path, b"# caf\xe9\n").unwrap();
    let broken = check("cluster:get");
    assert_eq!(broken.status.code(), Some(2));
    assert!(complaint(&broken).contains("policy.yaml: line 1 is not valid UTF-8"), "{}", complaint(&broken));
}
