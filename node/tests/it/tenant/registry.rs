//! A real image registry that needs a password: Debian's `docker-registry`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use crate::{member::free_port, said};

pub(super) const USER: &str = "alice";
pub(super) const PASSWORD: &str = "registry-password-7f3a";
/// The bcrypt hash of that password.
const HASH: &str = "$2b$04$abcdefghijklmnopqrstuufCfW/kXlFivFa.i5/mhR.oAIAzGTyKm";
pub(super) const BUSYBOX: &str = "jeroboam/busybox:1";

/// Whether there is a Docker Engine with the tests' image, and these programs. If not, it reports the skip.
pub(super) fn has_docker(programs: &[&str]) -> bool {
    let succeeds = |program: &str, arguments: &[&str]| {
        Command::new(program).args(arguments).output().is_ok_and(|output| output.status.success())
    };
    let is_there = std::env::var_os("JEROBOAM_TEST_DOCKER").is_none()
        && succeeds("docker", &["image", "inspect", BUSYBOX])
        && programs.iter().all(|program| succeeds(program, &["--version"]));
    if !is_there {
        println!(
            "SKIPPED: this test needs the usual Docker Engine (`cargo xtask docker up`) and {programs:?}"
        );
    }
    is_there
}

#[track_caller]
pub(super) fn docker(arguments: &[&str]) -> String {
    said(&Command::new("docker").args(arguments).output().unwrap())
}

pub(super) struct Registry {
    directory: PathBuf,
    port: u16,
    _server: Server,
}

/// A process of the registry.
pub(super) struct Server(Child);

impl Server {
    fn start(mut command: Command, directory: &Path) -> Self {
        Self(
            command
                .arg("serve")
                .arg(directory.join("registry.yml"))
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

impl Registry {
    /// Starts it with the image `web:1`, which the engine itself does not have under that name.
    pub(super) fn start(directory: &Path) -> Self {
        let port = free_port();
        let path = |name: &str| directory.join(name).display().to_string();
        fs::write(path("htpasswd"), format!("{USER}:{HASH}\n")).unwrap();
        let config = serde_json::json!({
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": path("images")}},
            "http": {"addr": format!("127.0.0.1:{port}")},
            "auth": {"htpasswd": {"realm": "test", "path": path("htpasswd")}},
        });
        fs::write(path("registry.yml"), config.to_string()).unwrap();
        let registry = Self {
            directory: directory.to_owned(),
            port,
            _server: Server::start(Command::new("docker-registry"), directory),
        };
        crate::group::wait_until("the registry listens", || {
            std::net::TcpStream::connect(("127.0.0.1", port)).is_ok()
        });
        let client = path("docker");
        let image = registry.image();
        docker(&["--config", &client, "login", "-u", USER, "-p", PASSWORD, &format!("127.0.0.1:{port}")]);
        docker(&["tag", BUSYBOX, &image]);
        docker(&["--config", &client, "push", &image]);
        docker(&["rmi", &image]);
        registry
    }

    /// Serves the same images at the same address in the network of a container.
    pub(super) fn copy_into(&self, container: &str) -> Server {
        let mut command = Command::new("nsenter");
        command.args([
            "--net",
            "--target",
            docker(&["inspect", "-f", "{{.State.Pid}}", container]).trim(),
            "docker-registry",
        ]);
        let server = Server::start(command, &self.directory);
        let listening = format!("127.0.0.1:{} ", self.port);
        crate::group::wait_until("the registry listens", || {
            docker(&["exec", container, "netstat", "-ltn"]).contains(&listening)
        });
        server
    }

    pub(super) fn image(&self) -> String {
        format!("127.0.0.1:{}/web:1", self.port)
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _removed = Command::new("docker").args(["rmi", &self.image()]).output();
    }
}
