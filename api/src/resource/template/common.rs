//! Parses, patches and serializes the template fields shared by the current and the classic API.

use std::collections::BTreeMap;

use model::{
    container::volume::{CINDER, REXRAY},
    defaults,
    template::{Template, TemplateSpec},
};
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use crate::{
    error::Error,
    rest::{
        decode::{self, Fields, Given, Object, Value},
        link::{self, Links},
        page::{Key, Row},
        patch::{self, Rules},
    },
};

/// The fields of a create request.
#[derive(Debug)]
pub(super) struct CreateRequest {
    /// The id, if the client chose one.
    pub(super) id: Option<Uuid>,
    /// The name is empty if none was given.
    pub(super) spec: TemplateSpec,
}

/// Fields only the server sets.
const READ_ONLY: [&str; 5] = ["project_id", "user_id", "links", "created_at", "updated_at"];

/// The patch restrictions of templates.
pub(super) const PATCH: Rules = Rules {
    internal: &[],
    fixed: &[
        "coe",
        "image_id",
        "external_network_id",
        "network_driver",
        "cluster_distro",
        "registry_enabled",
        "tls_disabled",
        "public",
        "hidden",
        "server_type",
    ],
    dictionaries: &["labels"],
};

/// Parses the body of a create request. Fails with 400 if it is invalid.
pub(super) fn read_new(body: &[u8]) -> Result<CreateRequest, Error> {
    let mut fields = decode::object(body)?;
    let request = read_create(&mut fields);
    fields.finish()?;
    Ok(request)
}

/// Reads the fields of a create request.
pub(super) fn read_create(fields: &mut Fields) -> CreateRequest {
    fields.read_only(&READ_ONLY);
    CreateRequest { id: read_id(fields).some(), spec: read(fields) }
}

/// Reads `uuid`. An invalid one is recorded as an error and returned as absent.
pub(super) fn read_id(fields: &mut Fields) -> Given<Uuid> {
    match fields.text("uuid") {
        Given::Set(text) => {
            let id = Uuid::try_parse(&text).ok().filter(|id| !id.is_nil());
            if id.is_none() {
                fields.add_error("uuid must be a UUID");
            }
            id.map_or(Given::Absent, Given::Set)
        }
        Given::Absent => Given::Absent,
        Given::Null => Given::Null,
    }
}

/// Applies a patch to `spec`. Fails with 400 if the patch or its result is invalid.
pub(super) fn read_patch(spec: &TemplateSpec, body: &[u8]) -> Result<TemplateSpec, Error> {
    let mut fields = patch::apply(document(spec), body, &PATCH)?;
    let spec = read(&mut fields);
    fields.finish()?;
    Ok(spec)
}

/// Reads the spec of a new or patched template.
pub(super) fn read(fields: &mut Fields) -> TemplateSpec {
    let coe = {
        let there = fields.has("coe");
        let given = fields.choice("coe", &defaults::COES);
        fields.mandatory("coe", given, there)
    };
    let spec = TemplateSpec {
        name: fields.text("name").or(String::new()),
        image_id: fields.required("image_id"),
        flavor_id: fields.text("flavor_id").some(),
        master_flavor_id: fields.text("master_flavor_id").some(),
        dns_nameserver: nameservers(fields),
        keypair_id: fields.text("keypair_id").some(),
        external_network_id: fields.text("external_network_id").some(),
        fixed_network: fields.text("fixed_network").some(),
        fixed_subnet: fields.text("fixed_subnet").some(),
        network_driver: network_driver(fields, &coe),
        apiserver_port: fields.integer("apiserver_port", 1024, 65_535).some(),
        docker_volume_size: fields.integer("docker_volume_size", 1, i32::MAX.unsigned_abs()).some(),
        cluster_distro: fields.text("cluster_distro").some(),
        http_proxy: fields.text("http_proxy").some(),
        https_proxy: fields.text("https_proxy").some(),
        no_proxy: fields.text("no_proxy").some(),
        volume_driver: volume_driver(fields, &coe),
        registry_enabled: fields.boolean("registry_enabled").or(false),
        labels: fields.dictionary("labels").or(BTreeMap::new()),
        tls_disabled: fields.boolean("tls_disabled").or(false),
        public: fields.boolean("public").or(false),
        hidden: fields.boolean("hidden").or(false),
        server_type: fields.choice("server_type", &["vm", "bm"]).or(defaults::SERVER_TYPE.to_owned()),
        insecure_registry: fields.text("insecure_registry").some(),
        docker_storage_driver: fields.text("docker_storage_driver").some(),
        master_lb_enabled: fields.boolean("master_lb_enabled").or(false),
        floating_ip_enabled: fields.boolean("floating_ip_enabled").or(defaults::FLOATING_IP_ENABLED),
        tags: fields.text_within("tags", 0, 255).some(),
        driver: fields.text("driver").some(),
        ssh_authorized_key: fields.text_within("ssh_authorized_key", 1, 16_384).some(),
        coe,
    };
    if spec.docker_storage_driver.as_deref() == Some("devicemapper")
        && spec.docker_volume_size.is_some_and(|size| size < 3)
    {
        fields.add_error("docker_volume_size must be at least 3 with the storage driver devicemapper");
    }
    spec
}

/// Reads comma-separated IPv4 addresses. They are parsed strictly and stored unchanged.
fn nameservers(fields: &mut Fields) -> Option<String> {
    let text = fields.text("dns_nameserver").some()?;
    let valid = text.split(',').all(|address| address.trim().parse::<std::net::Ipv4Addr>().is_ok());
    if !valid {
        fields.add_error("dns_nameserver must be IPv4 addresses, separated by commas");
    }
    Some(text)
}

/// Returns the values of `network_driver` that a template of this COE may have.
pub fn network_drivers(coe: &str) -> &'static [&'static str] {
    match coe {
        "kubernetes" => &["flannel", "calico", "cilium"],
        "swarm" => &["docker", "flannel"],
        _ => &["docker"],
    }
}

fn network_driver(fields: &mut Fields, coe: &str) -> Option<String> {
    let supported = network_drivers(coe);
    let given = fields.text("network_driver").some();
    if given.as_deref().is_some_and(|driver| !supported.contains(&driver)) {
        fields.add_error(format!("network_driver must be one of {} for this coe", supported.join(", ")));
    }
    Some(given.unwrap_or_else(|| defaults::network_driver(coe).to_owned()))
}

fn volume_driver(fields: &mut Fields, coe: &str) -> Option<String> {
    // Magnum offers only rexray for the COEs that attach volumes per container.
    let supported: &[&str] = match coe {
        "kubernetes" => &[CINDER],
        "mesos" => &[REXRAY],
        _ => &[REXRAY, CINDER],
    };
    let given = fields.text("volume_driver").some();
    if given.as_deref().is_some_and(|driver| !supported.contains(&driver)) {
        fields.add_error(format!("volume_driver must be {} for this coe", supported.join(" or ")));
    }
    given
}

/// Converts a spec into a patch document: every mutable field, null if unset.
pub(super) fn document(spec: &TemplateSpec) -> Object {
    let text = |text: &Option<String>| Value::text(text.as_deref());
    let labels = spec.labels.iter().map(|(key, value)| (key.clone(), Value::Text(value.clone()))).collect();
    let fields = [
        ("name", Value::Text(spec.name.clone())),
        ("coe", Value::Text(spec.coe.clone())),
        ("image_id", Value::Text(spec.image_id.clone())),
        ("flavor_id", text(&spec.flavor_id)),
        ("master_flavor_id", text(&spec.master_flavor_id)),
        ("dns_nameserver", text(&spec.dns_nameserver)),
        ("keypair_id", text(&spec.keypair_id)),
        ("external_network_id", text(&spec.external_network_id)),
        ("fixed_network", text(&spec.fixed_network)),
        ("fixed_subnet", text(&spec.fixed_subnet)),
        ("network_driver", text(&spec.network_driver)),
        ("apiserver_port", Value::number(spec.apiserver_port)),
        ("docker_volume_size", Value::number(spec.docker_volume_size)),
        ("cluster_distro", text(&spec.cluster_distro)),
        ("http_proxy", text(&spec.http_proxy)),
        ("https_proxy", text(&spec.https_proxy)),
        ("no_proxy", text(&spec.no_proxy)),
        ("volume_driver", text(&spec.volume_driver)),
        ("registry_enabled", Value::Bool(spec.registry_enabled)),
        ("labels", Value::Map(labels)),
        ("tls_disabled", Value::Bool(spec.tls_disabled)),
        ("public", Value::Bool(spec.public)),
        ("hidden", Value::Bool(spec.hidden)),
        ("server_type", Value::Text(spec.server_type.clone())),
        ("insecure_registry", text(&spec.insecure_registry)),
        ("docker_storage_driver", text(&spec.docker_storage_driver)),
        ("master_lb_enabled", Value::Bool(spec.master_lb_enabled)),
        ("floating_ip_enabled", Value::Bool(spec.floating_ip_enabled)),
        ("tags", text(&spec.tags)),
        ("driver", text(&spec.driver)),
        ("ssh_authorized_key", text(&spec.ssh_authorized_key)),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// The fields that both APIs show.
#[derive(Serialize, JsonSchema)]
#[schemars(description = "")]
pub(super) struct SharedFields<'a> {
    uuid: Uuid,
    name: &'a str,
    coe: &'a str,
    image_id: &'a str,
    flavor_id: Option<&'a str>,
    master_flavor_id: Option<&'a str>,
    dns_nameserver: Option<&'a str>,
    keypair_id: Option<&'a str>,
    external_network_id: Option<&'a str>,
    fixed_network: Option<&'a str>,
    fixed_subnet: Option<&'a str>,
    network_driver: Option<&'a str>,
    apiserver_port: Option<u32>,
    docker_volume_size: Option<u32>,
    cluster_distro: Option<&'a str>,
    links: Links<'a>,
    http_proxy: Option<&'a str>,
    https_proxy: Option<&'a str>,
    no_proxy: Option<&'a str>,
    volume_driver: Option<&'a str>,
    registry_enabled: bool,
    labels: &'a BTreeMap<String, String>,
    tls_disabled: bool,
    public: bool,
    server_type: &'a str,
    insecure_registry: Option<&'a str>,
    docker_storage_driver: Option<&'a str>,
    master_lb_enabled: bool,
    floating_ip_enabled: bool,
}

impl<'a> SharedFields<'a> {
    pub(super) fn new(template: &'a Template, base: &'a str, collection: &'static str) -> Self {
        let spec = &template.spec;
        Self {
            uuid: template.id.uuid(),
            name: &spec.name,
            coe: &spec.coe,
            image_id: &spec.image_id,
            flavor_id: spec.flavor_id.as_deref(),
            master_flavor_id: spec.master_flavor_id.as_deref(),
            dns_nameserver: spec.dns_nameserver.as_deref(),
            keypair_id: spec.keypair_id.as_deref(),
            external_network_id: spec.external_network_id.as_deref(),
            fixed_network: spec.fixed_network.as_deref(),
            fixed_subnet: spec.fixed_subnet.as_deref(),
            network_driver: spec.network_driver.as_deref(),
            apiserver_port: spec.apiserver_port,
            docker_volume_size: spec.docker_volume_size,
            cluster_distro: spec.cluster_distro.as_deref(),
            links: link::links(base, collection, template.id.uuid()),
            http_proxy: spec.http_proxy.as_deref(),
            https_proxy: spec.https_proxy.as_deref(),
            no_proxy: spec.no_proxy.as_deref(),
            volume_driver: spec.volume_driver.as_deref(),
            registry_enabled: spec.registry_enabled,
            labels: &spec.labels,
            tls_disabled: spec.tls_disabled,
            public: spec.public,
            server_type: &spec.server_type,
            insecure_registry: spec.insecure_registry.as_deref(),
            docker_storage_driver: spec.docker_storage_driver.as_deref(),
            master_lb_enabled: spec.master_lb_enabled,
            floating_ip_enabled: spec.floating_ip_enabled,
        }
    }
}

impl Row for Template {
    fn serial(&self) -> u64 {
        self.serial
    }
    fn uuid(&self) -> Uuid {
        self.id.uuid()
    }
    fn column(&self, name: &str) -> Option<Key> {
        let spec = &self.spec;
        let text = |text: &Option<String>| Key::from(text.as_deref());
        Some(match name {
            "uuid" => Key::Text(self.id.to_string()),
            "name" => Key::from(spec.name.as_str()),
            "coe" => Key::from(spec.coe.as_str()),
            "image_id" => Key::from(spec.image_id.as_str()),
            "flavor_id" => text(&spec.flavor_id),
            "master_flavor_id" => text(&spec.master_flavor_id),
            "keypair_id" => text(&spec.keypair_id),
            "external_network_id" => text(&spec.external_network_id),
            "network_driver" => text(&spec.network_driver),
            "volume_driver" => text(&spec.volume_driver),
            "cluster_distro" => text(&spec.cluster_distro),
            "server_type" => Key::from(spec.server_type.as_str()),
            "docker_volume_size" => Key::from(spec.docker_volume_size.map(u64::from)),
            "apiserver_port" => Key::from(spec.apiserver_port.map(u64::from)),
            "public" => Key::from(spec.public),
            "hidden" => Key::from(spec.hidden),
            "tls_disabled" => Key::from(spec.tls_disabled),
            "project_id" => Key::from(self.project_id.as_str()),
            "user_id" => Key::from(self.user_id.as_str()),
            "created_at" => Key::Number(self.created_ms),
            "updated_at" => Key::from(self.updated_ms),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str) -> Result<TemplateSpec, Error> {
        Ok(read_new(text.as_bytes())?.spec)
    }

    #[test]
    fn requests_of_2016_clients_are_parsed() {
        let spec = read_text(
            r#"{"name":"k8sbaymodel","flavor_id":"m1.small","master_flavor_id":null,"image_id":"fedora-21-atomic","keypair_id":"testkey",
                "external_network_id":"ext-1","fixed_network":null,"network_driver":null,"volume_driver":null,"dns_nameserver":"8.8.8.8",
                "docker_volume_size":"1","coe":"kubernetes","http_proxy":null,"https_proxy":null,"no_proxy":null,"labels":{},
                "tls_disabled":false,"public":false,"registry_enabled":false}"#,
        )
        .unwrap();
        assert_eq!(spec.docker_volume_size, Some(1));
        assert_eq!(spec.network_driver.as_deref(), Some("flannel"));
        assert!(spec.floating_ip_enabled);
    }

    #[test]
    fn spec_round_trips_through_json() {
        let spec = read_text(
            r#"{"coe":"swarm","image_id":"i","name":"n","labels":{"a":1},"apiserver_port":2376,"tags":"","floating_ip_enabled":"no",
                "dns_nameserver":"1.1.1.1, 9.9.9.9","public":true,"docker_storage_driver":"devicemapper","docker_volume_size":3}"#,
        )
        .unwrap();
        assert_eq!(read_patch(&spec, b"[]").unwrap(), spec);
    }

    #[test]
    fn invalid_fields_are_named() {
        for (text, word) in [
            (r#"{"image_id":"i"}"#, "coe is mandatory"),
            (r#"{"coe":"dcos","image_id":"i"}"#, "coe must be one of"),
            (r#"{"coe":"swarm","image_id":null}"#, "image_id is mandatory"),
            (r#"{"coe":"swarm","image_id":"i","uuid":"x"}"#, "uuid"),
            (r#"{"coe":"swarm","image_id":"i","links":null}"#, "links"),
            (r#"{"coe":"swarm","image_id":"i","dns_nameserver":"::1"}"#, "dns_nameserver"),
            (r#"{"coe":"swarm","image_id":"i","network_driver":"cilium"}"#, "network_driver"),
            (r#"{"coe":"swarm","image_id":"i","volume_driver":"lvm"}"#, "volume_driver"),
            (r#"{"coe":"mesos","image_id":"i","volume_driver":"cinder"}"#, "volume_driver"),
            (r#"{"coe":"swarm","image_id":"i","docker_volume_size":0}"#, "docker_volume_size"),
            (
                r#"{"coe":"swarm","image_id":"i","docker_volume_size":9223372036854775808}"#,
                "docker_volume_size",
            ),
            (
                r#"{"coe":"swarm","image_id":"i","docker_storage_driver":"devicemapper","docker_volume_size":2}"#,
                "at least 3",
            ),
            (r#"{"coe":"swarm","image_id":"i","apiserver_port":80}"#, "apiserver_port"),
            (r#"{"coe":"swarm","image_id":"i","labels":{"a":null}}"#, "labels"),
            (r#"{"coe":"swarm","image_id":"i","server_type":"pod"}"#, "server_type"),
        ] {
            let error = read_text(text).unwrap_err();
            assert_eq!(error.status(), 400);
            assert!(error.to_string().contains(word), "{error}");
        }
    }
}
