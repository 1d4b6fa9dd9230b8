//! A software bill of materials in CycloneDX's format.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::Build;
use crate::{cargo, files};

/// Lists the crates that `package` is built from on this platform, without those of tests and build scripts.
pub(super) fn of(package: &str, Build { version, commit, time, .. }: &Build) -> Result<Value> {
    let options = [
        "tree",
        "--locked",
        "--edges",
        "normal",
        "--prefix",
        "depth",
        "--format",
        " {p}|{l}",
        "--package",
        package,
    ];
    let (mut components, mut dependencies) =
        read(&cargo::dev(&options)?.read()?, &files::read(&files::checkout("Cargo.lock"))?)?;
    let root = purl(package, version);
    let mut own = components.remove(&root).context("the tree lacks its root")?;
    own["type"] = json!("application");
    own["properties"] = json!([{"name": "commit", "value": commit}]);
    if package == "jeroboam" {
        let console: Value = serde_json::from_str(&files::read("tests/console/package.json")?)?;
        let version = console["devDependencies"]["@xterm/xterm"]
            .as_str()
            .context("the console names no version of xterm.js")?;
        let xterm = format!("pkg:npm/%40xterm/xterm@{version}");
        components.insert(xterm.clone(), component(&xterm, "@xterm/xterm", version, "MIT"));
        dependencies.entry(root).or_default().insert(xterm);
    }
    let dependencies =
        dependencies.into_iter().map(|(name, needed)| json!({"ref": name, "dependsOn": needed}));
    Ok(json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"timestamp": cmd!("date -u -d @{time} +%FT%TZ").read()?, "component": own},
        "components": Value::from_iter(components.into_values()),
        "dependencies": Value::from_iter(dependencies),
    }))
}

fn purl(name: &str, version: &str) -> String {
    format!("pkg:cargo/{name}@{}", version.replace('+', "%2B"))
}

fn component(purl: &str, name: &str, version: &str, license: &str) -> Value {
    // Older crates separate alternatives with a slash.
    let license = Vec::from_iter(license.split('/').map(str::trim)).join(" OR ");
    json!({
        "type": "library",
        "bom-ref": purl,
        "purl": purl,
        "name": name,
        "version": version,
        "licenses": [{"expression": license}],
    })
}

type Graph = (BTreeMap<String, Value>, BTreeMap<String, BTreeSet<String>>);

/// Each line of `tree` is `DEPTH NAME vVERSION…|LICENSE`.
fn read(tree: &str, lock: &str) -> Result<Graph> {
    let (mut components, mut dependencies) = Graph::default();
    let mut path = Vec::<String>::new();
    for line in tree.lines() {
        let parse = || {
            let (package, license) = line.trim_end_matches(" (*)").rsplit_once('|')?;
            let mut words = package.split(' ');
            Some((
                words.next()?.parse::<usize>().ok()?,
                words.next()?,
                words.next()?.strip_prefix('v')?,
                license,
                package.contains(" (/"),
            ))
        };
        let (depth, name, version, license, is_own) =
            parse().with_context(|| format!("cargo tree printed {line:?}"))?;
        let reference = purl(name, version);
        let mut entry = component(&reference, name, version, license);
        let locked = lock
            .split("[[package]]")
            .find(|block| block.contains(&format!("\nname = \"{name}\"\nversion = \"{version}\"\n")));
        if let Some(digest) = locked.and_then(|block| block.split_once("checksum = \"")?.1.split('"').next())
        {
            entry["hashes"] = json!([{"alg": "SHA-256", "content": digest}]);
        }
        // Scanners would take it for the published crate of that name.
        if let Some(fields) = entry.as_object_mut().filter(|_| is_own) {
            fields.remove("purl");
        }
        path.truncate(depth);
        if let Some(parent) = path.last() {
            dependencies.entry(parent.clone()).or_default().insert(reference.clone());
        }
        components.insert(reference.clone(), entry);
        path.push(reference);
    }
    Ok((components, dependencies))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_s_list_has_its_dependencies_and_no_others() {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let commit = "abc".to_owned();
        let sbom =
            of("jeroboam-client", &Build { binary: String::new(), version, commit, time: "0".to_owned() })
                .unwrap();
        let find =
            |name: &str| sbom["components"].as_array().unwrap().iter().find(|found| found["name"] == name);
        let clap = find("clap").unwrap();
        assert_eq!(
            (&clap["licenses"][0]["expression"], &clap["hashes"][0]["alg"]),
            (&json!("MIT OR Apache-2.0"), &json!("SHA-256"))
        );
        assert!(
            find("input").unwrap().get("purl").is_none()
                && find("testkit").is_none()
                && find("rocksdb").is_none()
        );
        let root = sbom["dependencies"]
            .as_array()
            .unwrap()
            .iter()
            .find(|entry| entry["ref"] == sbom["metadata"]["component"]["bom-ref"]);
        assert!(root.unwrap()["dependsOn"].as_array().unwrap().contains(&clap["bom-ref"]));
        assert!(!sbom.to_string().contains(&files::checkout("")));
    }
}
