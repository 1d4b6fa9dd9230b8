//! A CA for one run, and the certificates and kubeconfigs of Kubernetes' components.

use anyhow::Result;

use super::REAL_NODE;
use crate::files;

const KEY: &[&str] = &["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/// Writes `STEM.crt` and `STEM.key`.
pub(crate) fn create_ca(stem: &str, subject: &str) -> Result<()> {
    cmd!("openssl req -x509 {KEY...} -days 3650 -subj {subject} -addext keyUsage=critical,keyCertSign,cRLSign -keyout {stem}.key -out {stem}.crt").quietly()
}

/// Writes `STEM.crt` and `STEM.key`, signed by the CA with the stem `ca`.
pub(crate) fn issue(ca: &str, stem: &str, subject: &str, extensions: &str) -> Result<()> {
    let request = cmd!("openssl req -new {KEY...} -subj {subject} -keyout {stem}.key").read()?;
    let common = "basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\nauthorityKeyIdentifier=keyid";
    files::write(&format!("{stem}.extensions"), format!("{common}\n{extensions}\n"))?;
    let sign = cmd!(
        "openssl x509 -req -CA {ca}.crt -CAkey {ca}.key -CAcreateserial -days 3650 -extfile {stem}.extensions -out {stem}.crt"
    );
    sign.input(request).quietly()
}

/// Fills a directory for an API server at this port of loopback, with a real node and some hollow ones.
pub(crate) fn create(pki: &str, port: u16, hollow: u16) -> Result<()> {
    files::clear(pki)?;
    files::set_mode(pki, 0o700)?;
    let ca = format!("{pki}/ca");
    create_ca(&ca, "/CN=tests")?;
    cmd!("openssl genrsa -out {pki}/accounts.key 2048").quietly()?;
    cmd!("openssl rsa -in {pki}/accounts.key -pubout -out {pki}/accounts.pub").quietly()?;
    let client = "extendedKeyUsage=clientAuth";
    let local = "subjectAltName=IP:127.0.0.1,DNS:localhost";
    let both = format!("{client},serverAuth\n{local}");
    let api = format!(
        "extendedKeyUsage=serverAuth\n{local},IP:10.96.0.1,DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc"
    );
    let base64 = |stem: &str, extension: &str| cmd!("base64 -w0 {stem}.{extension}").read();
    let component = |name: &str, subject: &str, extensions: &str| {
        let stem = format!("{pki}/{name}");
        issue(&ca, &stem, subject, extensions)?;
        let values = [port.to_string(), base64(&ca, "crt")?, base64(&stem, "crt")?, base64(&stem, "key")?];
        let values: Vec<_> =
            ["port", "ca", "certificate", "key"].into_iter().zip(values.iter().map(String::as_str)).collect();
        files::write(&format!("{stem}.kubeconfig"), files::template("kubernetes/kubeconfig.yaml", &values)?)
    };
    component("api", "/CN=kube-apiserver", &api)?;
    component("to-kubelets", "/O=system:masters/CN=api-to-kubelets", client)?;
    component("admin", "/O=system:masters/CN=admin", client)?;
    component("controller", "/CN=system:kube-controller-manager", &both)?;
    component("scheduler", "/CN=system:kube-scheduler", &both)?;
    component("kubelet", &format!("/O=system:nodes/CN=system:node:{REAL_NODE}"), &both)?;
    (1..=hollow).try_for_each(|number| {
        component(
            &format!("node-{number}"),
            &format!("/O=system:nodes/CN=system:node:127.0.1.{number}"),
            client,
        )
    })
}
