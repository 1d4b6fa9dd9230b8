//! The flags and the request that create a container.

use clap::Args;
use http::Method;
use serde_json::{Value, json};

use super::{CONTAINERS, settings::Settings};
use crate::{
    Error,
    api::Request,
    commands::{
        Client,
        confirm::Consent,
        fields::{self, parse_pair},
    },
};

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// The cluster's name or UUID
    #[arg(long)]
    pub(super) cluster: String,
    /// The new container's name
    #[arg(long)]
    name: Option<String>,
    /// Mount a volume, as in /data,size=5 or NAME:/data:ro. The fields are size, type, name, id and read_only
    #[arg(long, short, value_name = "[NAME:]PATH[:ro][,FIELD=VALUE…]", value_parser = parse_volume)]
    volume: Vec<Value>,
    #[command(flatten)]
    settings: Settings,
    #[command(flatten)]
    consent: Consent,
    /// The image, and then the command with its arguments [default: the image's command]
    #[arg(required = true, trailing_var_arg = true, value_name = "IMAGE [COMMAND]")]
    words: Vec<String>,
}

pub(in crate::commands) fn parse_volume(text: &str) -> Result<Value, String> {
    let mut parts = text.split(',');
    let mut words = Vec::from_iter(parts.next().unwrap_or_default().split(':'));
    let read_only = words.pop_if(|mode| matches!(*mode, "ro" | "rw")).map(|mode| mode == "ro");
    let (name, path) = match words[..] {
        [source, target, ..] if source.starts_with(['/', '.', '~']) && target.starts_with('/') => {
            return Err(format!(
                "a directory of the host cannot be mounted; use {target} or NAME:{target} for a volume"
            ));
        }
        [name, path] if path.starts_with('/') => (Some(name), path.to_owned()),
        [path, ..] if path.starts_with('/') => (None, words.join(":")),
        _ => return Err("must be /PATH or NAME:/PATH, optionally with :ro or :rw".to_owned()),
    };
    let volume = json!({"mount_path": path, "name": name, "read_only": read_only});
    let pairs = parts.map(parse_pair).collect::<Result<Vec<_>, _>>()?;
    fields::extend(volume, &pairs).map_err(|error| error.to_string())
}

impl Create {
    pub(super) fn request(&self, client: &Client) -> Result<Request, Error> {
        let mut body = json!({
            "bay_uuid": self.cluster,
            "name": self.name,
            "image": self.words.first(),
            "command": fields::command_line(self.words.get(1..).unwrap_or_default())?,
            "volumes": fields::unless_empty(&self.volume),
        });
        self.settings.add_to(&mut body)?;
        crate::commands::serving::require_health_command(&body["health_check"])?;
        if let Some(name) = &self.name {
            self.consent.ask_if_used(&client.api, CONTAINERS, name)?;
        }
        Ok(Request::new(Method::POST, &[CONTAINERS])?.json(body).waits_for_engine())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_read_as_docker_reads_it_or_refused() {
        assert_eq!(
            parse_volume("db:/data:ro,size=5"),
            Ok(json!({"mount_path": "/data", "name": "db", "read_only": true, "size": "5"}))
        );
        assert_eq!(
            parse_volume("/a:b,name=c"),
            Ok(json!({"mount_path": "/a:b", "name": "c", "read_only": null}))
        );
        for text in [
            "/srv:/data",
            "./srv:/data:ro",
            "/srv:/data:z",
            "db:/data:z",
            "db:data",
            "ro",
            "",
            "C:\\srv:/data",
            "a:/data,name=b",
        ] {
            assert!(parse_volume(text).is_err(), "{text}");
        }
    }
}
