//! Builds Kubernetes 1.20 from the source package of Debian 12, with Debian's Go.

use anyhow::{Context, Result, ensure};

use crate::{
    files::{self, cache},
    install,
};

const REFLECT2: &str = "github.com/modern-go/reflect2";

/// File, text that occurs exactly once, and its replacement.
const CHANGES: [(&str, &str, &str); 5] = [
    // In many containers, no process may lower its OOM score.
    (
        "pkg/kubelet/dockershim/docker_sandbox.go",
        "defaultSandboxOOMAdj int = -998",
        "defaultSandboxOOMAdj int = 0",
    ),
    ("pkg/kubelet/qos/policy.go", "guaranteedOOMScoreAdj int = -997", "guaranteedOOMScoreAdj int = 1"),
    // Hollow nodes listen at the address of their name only, leave the packet filter alone, and have a socket
    // each.
    (
        "pkg/kubemark/hollow_kubelet.go",
        r#"c.Address = "0.0.0.0""#,
        "c.Address, c.MakeIPTablesUtilChains = opt.NodeName, false",
    ),
    (
        ENDPOINT,
        "return defaultUnixEndpoint, nil",
        r#"return "unix://" + os.TempDir() + "/runtime-" + strconv.Itoa(os.Getpid()), nil"#,
    ),
    (ENDPOINT, "\npackage fake\n", "\npackage fake\n\nimport (\n\t\"os\"\n\t\"strconv\"\n)\n"),
];
const ENDPOINT: &str = "pkg/kubelet/cri/remote/fake/endpoint.go";

/// Builds those programs that the directory lacks.
pub(super) fn build(directory: &str, programs: &[&str]) -> Result<()> {
    let lacking: Vec<_> =
        programs.iter().filter(|name| !files::exists(&format!("{directory}/{name}"))).collect();
    if lacking.is_empty() {
        return Ok(());
    }
    say!("building Kubernetes 1.20 (once; three to nine minutes)");
    install::debian(&["golang-1.19-go", "golang-github-modern-go-reflect2-dev"])?;
    let source = cache("kubernetes/source");
    let tree = format!("{source}/go/src/k8s.io/kubernetes");
    if !files::exists(&tree) {
        download(&tree)?;
    }
    let go = [
        ("GOPATH", format!("{source}/go")),
        ("GOCACHE", format!("{source}/cache")),
        ("PATH", format!("/usr/lib/go-1.19/bin:{}", crate::command::search_path())),
    ];
    let in_tree = |command: crate::command::Command| {
        command
            .envs(&go)
            .env("GO111MODULE", "off")
            .env("GOFLAGS", "")
            .env("GOPROXY", "off")
            .env("CGO_ENABLED", "0")
            .directory(&tree)
    };
    // The OpenAPI description of all types is generated, not shipped.
    if files::read(&format!("{tree}/pkg/generated/openapi/zz_generated.openapi.go"))
        .unwrap_or_default()
        .is_empty()
    {
        in_tree(cmd!("go build -o {source}/openapi-gen ./vendor/k8s.io/kube-openapi/cmd/openapi-gen"))
            .quietly()?;
        let tagged = |arguments: &[&str]| {
            in_tree(cmd!("grep -l --include=*.go -e '^// *+k8s:openapi-gen=' {arguments...}")).read()
        };
        let tagged = tagged(&["-r", "cmd", "pkg", "plugin"])? + "\n" + &tagged(&["-R", "vendor/k8s.io"])?;
        let wanted = |file: &&str| {
            !["code-generator", "sample-apiserver"]
                .iter()
                .any(|name| file.starts_with(&format!("vendor/k8s.io/{name}/")))
        };
        let packages = tagged
            .lines()
            .filter(wanted)
            .filter_map(|file| Some(format!("k8s.io/kubernetes/{}", file.rsplit_once('/')?.0)));
        let packages = Vec::from_iter(packages.collect::<std::collections::BTreeSet<_>>()).join(",");
        in_tree(cmd!(
            "{source}/openapi-gen --logtostderr -i {packages} -p k8s.io/kubernetes/pkg/generated/openapi
             -O zz_generated.openapi -h vendor/k8s.io/code-generator/hack/boilerplate.go.txt
             -r {source}/openapi-report"
        ))
        .quietly()?;
    }
    let version = ["gitVersion=v1.20.2", "gitMajor=1", "gitMinor=20", "gitTreeState=archive"];
    let set = |package| {
        version.map(|value| format!(" -X k8s.io/kubernetes/vendor/k8s.io/{package}/version.{value}")).concat()
    };
    let flags = format!("-s -w{}{}", set("client-go/pkg"), set("component-base"));
    for name in lacking {
        in_tree(cmd!("go build -tags providerless -ldflags {flags} -o {directory}/{name}.new ./cmd/{name}"))
            .limit(1200)
            .quietly()?;
        files::rename(&format!("{directory}/{name}.new"), &format!("{directory}/{name}"))?;
    }
    files::remove(&format!("{source}/cache"))
}

fn download(tree: &str) -> Result<()> {
    let (_directory, package) = files::temporary()?;
    let new = format!("{tree}.new");
    let source = format!(
        "deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {} bookworm main",
        install::debian_mirror()?
    );
    install::download(&package, &source, &["source", "--download-only", "kubernetes"])?;
    let archive = files::list(&package)
        .into_iter()
        .find(|path| path.ends_with(".orig.tar.gz"))
        .context("apt downloaded no source")?;
    files::clear(&new)?;
    cmd!("tar -xzf {archive} -C {new} --strip-components=1").quietly()?;
    // The vendored copy of this library predates the maps of Go 1.18.
    files::clear(&format!("{new}/vendor/{REFLECT2}"))?;
    for file in files::list(&format!("/usr/share/gocode/src/{REFLECT2}"))
        .iter()
        .filter(|file| file.ends_with(".go") || file.ends_with(".s"))
    {
        files::copy(file, &format!("{new}/vendor/{REFLECT2}/"))?;
    }
    for (file, old, replacement) in CHANGES {
        let path = format!("{new}/{file}");
        let text = files::read(&format!("{new}/{file}"))?;
        ensure!(text.matches(old).count() == 1, "{file} does not have exactly one {old:?}");
        files::write(&path, text.replace(old, replacement))?;
    }
    files::rename(&new, tree)
}
