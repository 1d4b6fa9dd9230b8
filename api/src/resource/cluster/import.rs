//! `POST /v1/jeroboam/import/cluster`: holds a running cluster of Magnum, with its original UUID, owner and
//! CA.
//!
//! Unlike the other imports it replaces the records of a cluster that is still held, because Magnum may have
//! changed that since.

use certificates::CertificateAuthority;
use labels::{Labels, magnum};
use model::{
    Actor, Command, View,
    cluster::{
        Cluster, ClusterSpec, Observed, Status,
        adoption::{Adoption, Ignored},
        resolved::ResolvedIds,
    },
    cluster_secrets::{self, PROVISIONER, Purpose},
    command::ClusterAdopt,
    nodegroup::{DEFAULT_MASTER, DEFAULT_WORKER, NodeGroup},
    plan::Records,
    template::{self, TemplateSpec},
};
use secrets::Secret;
use uuid::Uuid;

use super::{adoption::AdoptionResponse, common, driver};
use crate::{
    encrypt,
    error::Error,
    resource::{
        import::{self, Timestamps},
        nodegroup::node_metadata,
        template::read_spec as read_template,
    },
    rest::{
        call::Call,
        decode::{self, Fields},
        dry_run,
        reply::Reply,
    },
};

/// The only driver that adopts clusters.
const DRIVER: &str = "openstack";
const COE: &str = "kubernetes";
const GROUPS_MAX: usize = 1000;
const PEM_MAX: usize = 64 << 10;
const DESCRIPTION_MAX: usize = 900 << 10;

struct Request {
    cluster: Cluster,
    groups: Vec<NodeGroup>,
    /// The labels that describe the running cluster, whatever its own say. The command of 0.3.0 sends none.
    observed_labels: Option<Labels>,
    ca_certificate: String,
    ca_key: String,
    description: String,
}

fn uuid(fields: &mut Fields, key: &str) -> Uuid {
    let text = fields.required(key);
    if !text.is_empty() && Uuid::try_parse(&text).is_err() {
        fields.add_error(format!("{key} must be a UUID"));
    }
    Uuid::try_parse(&text).unwrap_or_default()
}

fn count(fields: &mut Fields, key: &str) -> Option<u32> {
    fields.integer(key, 0, common::NODES_MAX).some()
}

fn read_group(fields: &mut Fields) -> NodeGroup {
    let name = fields.required("name");
    let Timestamps { created_ms, updated_ms } = Timestamps::read(fields);
    let node_taints = node_metadata::taints(fields.take("node_taints")).unwrap_or_else(|_| {
        fields.add_error("node_taints must be a list of valid taints");
        Vec::new()
    });
    let node_count = count(fields, "node_count").unwrap_or_default();
    NodeGroup {
        id: uuid(fields, "uuid").into(),
        is_default: [DEFAULT_MASTER, DEFAULT_WORKER].contains(&name.as_str()),
        name,
        role: fields.required("role"),
        node_count,
        // The autoscaler bypasses Magnum, so a size can be outside its bounds.
        min_node_count: count(fields, "min_node_count").unwrap_or_default().min(node_count),
        max_node_count: count(fields, "max_node_count")
            .map(|max| if max == 0 { 0 } else { max.max(node_count) }),
        flavor_id: fields.optional_text("flavor_id"),
        image_id: fields.optional_text("image_id"),
        resolved_flavor: fields.optional_text("resolved_flavor"),
        resolved_image: fields.optional_text("resolved_image"),
        docker_volume_size: count(fields, "docker_volume_size"),
        labels: fields.dictionary("labels").or(Default::default()),
        node_labels: fields.dictionary("node_labels").or(Default::default()),
        node_taints,
        created_ms,
        updated_ms,
        ..NodeGroup::default()
    }
}

fn read_spec(fields: &mut Fields) -> ClusterSpec {
    ClusterSpec {
        name: fields.required("name"),
        keypair: fields.optional_text("keypair"),
        docker_volume_size: count(fields, "docker_volume_size"),
        labels: fields.dictionary("labels").or(Default::default()),
        flavor_id: fields.optional_text("flavor_id"),
        master_flavor_id: fields.optional_text("master_flavor_id"),
        create_timeout: fields.integer("create_timeout", 0, common::MINUTES_MAX).some(),
        discovery_url: fields.optional_text("discovery_url"),
        fixed_network: fields.optional_text("fixed_network"),
        fixed_subnet: fields.optional_text("fixed_subnet"),
        floating_ip_enabled: fields.boolean("floating_ip_enabled").or(false),
        master_lb_enabled: fields.boolean("master_lb_enabled").or(false),
        // With these versions at 0, it gets none of the stricter defaults of new clusters.
        ..ClusterSpec::default()
    }
}

/// The default groups take their image and flavors from the cluster. A stack has none.
fn resolved(groups: &[NodeGroup]) -> Option<ResolvedIds> {
    let group = |name: &str| groups.iter().find(|group| group.name == name);
    let masters = group(DEFAULT_MASTER).filter(|masters| masters.resolved_image.is_some())?;
    Some(ResolvedIds {
        image: masters.resolved_image.clone(),
        flavor: group(DEFAULT_WORKER).and_then(|workers| workers.resolved_flavor.clone()),
        master_flavor: masters.resolved_flavor.clone(),
        ..ResolvedIds::default()
    })
}

fn read(fields: &mut Fields) -> Request {
    let Timestamps { created_ms, updated_ms } = Timestamps::read(fields);
    let adoption = Adoption {
        source: fields.required("source"),
        backend_name: fields.required("stack_id"),
        implied_labels: fields.dictionary("implied_labels").or(Default::default()),
        has_balancer: fields.boolean("has_balancer").or(false),
        credential: fields.optional_text("application_credential_id"),
        ..Adoption::default()
    };
    let status = if fields.required("status") == Status::CreateComplete.word() {
        Status::CreateComplete
    } else {
        Status::UpdateComplete
    };
    let mut cluster = Cluster {
        id: uuid(fields, "uuid").into(),
        project_id: fields.required("project_id"),
        user_id: fields.optional_text("user_id").unwrap_or_default(),
        template_id: uuid(fields, "cluster_template_id").into(),
        coe: COE.to_owned(),
        driver: DRIVER.to_owned(),
        wanted: read_spec(fields),
        status: status.into(),
        created_ms,
        updated_ms,
        adoption: Some(Box::new(adoption)),
        ..Cluster::default()
    };
    let mut groups = fields.objects("nodegroups", GROUPS_MAX, read_group).or(Vec::new());
    // The names of later nodes need a number before apply has assigned one. Any later group gets a higher
    // one.
    let additional = groups.iter_mut().filter(|group| !group.is_default);
    for (group, serial) in additional.zip(1..) {
        group.former_serial = Some(serial);
    }
    cluster.resolved = resolved(&groups).map(Box::new);
    Request {
        cluster,
        groups,
        observed_labels: fields.dictionary("observed_labels").some(),
        ca_certificate: fields.required_within("ca_certificate", PEM_MAX),
        ca_key: fields.required_within("ca_key", PEM_MAX),
        description: fields.required_within("description", DESCRIPTION_MAX),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// The records that an import would store.
pub struct ImportPreview {
    cluster: Cluster,
    template: TemplateSpec,
    groups: Vec<NodeGroup>,
    /// The request's description of the cluster, for its driver. It has the cluster's keys.
    pub description: String,
}

impl std::fmt::Debug for ImportPreview {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ImportPreview").finish_non_exhaustive()
    }
}

impl ImportPreview {
    /// Reads the body of a request, and the cluster's template as an API shows it. It needs no member.
    ///
    /// # Errors
    /// Fails with the reason for which the members would refuse the body.
    pub fn read(body: &str, template: &str) -> Result<Self, String> {
        let mut fields = decode::object(body.as_bytes()).map_err(Error::into_message)?;
        let Request { mut cluster, groups, observed_labels, description, .. } = read(&mut fields);
        fields.finish().map_err(Error::into_message)?;
        // The import of the template reports its own errors.
        let template = read_template(&mut decode::object(template.as_bytes()).map_err(Error::into_message)?);
        check_template(&template).map_err(Error::into_message)?;
        if keep_behaviour(&mut cluster, &template, &groups, observed_labels) {
            cluster.wanted.label_version = model::VERSION;
        }
        Ok(Self { cluster, template, groups, description })
    }

    /// Returns them as a driver takes them.
    pub fn records(&self) -> Records<'_> {
        Records { cluster: &self.cluster, template: &self.template, groups: &self.groups }
    }
}

fn check_template(template: &TemplateSpec) -> Result<(), Error> {
    if template.coe != COE || template.tls_disabled {
        return Err(Error::invalid("only Kubernetes clusters with TLS can be adopted"));
    }
    Ok(())
}

/// Handles the request.
pub(crate) async fn create(call: &Call<'_>) -> Result<Reply<AdoptionResponse>, Error> {
    import::allow(call, "cluster:create")?;
    let mut fields = call.fields()?;
    let request = read(&mut fields);
    fields.finish()?;
    let reading = call.read_newest().await?;
    let id = request.cluster.id;
    let command = Command::ClusterAdopt(Box::new(compose(call, &*reading.view, request)?));
    if call.options.dry_run {
        let (_, state) = dry_run::preview(call, &*reading.view, &reading, command)?;
        return dry_run::reply(&AdoptionResponse::of(call, &state, id)?);
    }
    drop(reading);
    let applied = call.write_as(Actor { all_projects: true, ..call.actor() }, command).await?;
    let view = call.read_after(applied.index).await?.view;
    Reply::json(&AdoptionResponse::of(call, &*view, id)?)
}

/// The old drivers take a default in place of many values that we refuse. The command's rehearsal shows whether
/// new nodes are right without such a label.
fn is_invalid(name: &str, value: &str) -> bool {
    let alone = Labels::from([(name.to_owned(), value.to_owned())]);
    labels::find(name).is_some_and(|label| label.text(&alone).is_err())
}

/// Records which settings the old driver has ignored, and which were in effect without a label. Returns whether
/// a label in effect would be dormant at label version 0.
fn keep_behaviour(
    cluster: &mut Cluster,
    template: &TemplateSpec,
    groups: &[NodeGroup],
    observed: Option<Labels>,
) -> bool {
    let Some(adoption) = &mut cluster.adoption else { return false };
    let is_observed = observed.is_some();
    let observed = observed.unwrap_or_default();
    let source = &adoption.source;
    let is_ignored = |name: &str, value: &str| {
        let differs = observed.get(name).is_some_and(|real| real != value);
        differs || magnum::has_ignored_label(source, name) || (is_observed && is_invalid(name, value))
    };
    let ignored =
        Ignored::collect(&cluster.wanted, template, groups, is_ignored, magnum::ignored_fields(source));
    for (name, value) in observed {
        // A tenant can end a setting by removing its label only if it is not implied too.
        let is_given = cluster.wanted.labels.get(&name) == Some(&value) && !ignored.has_label(&name, &value);
        if !is_given && !value.is_empty() {
            adoption.implied_labels.insert(name, value);
        }
    }
    // The field makes the import wait for the cluster version whose members keep all of its ledger.
    adoption.ignored = (is_observed || !ignored.is_empty()).then_some(ignored);
    let mut effective = cluster.wanted.clone();
    adoption.substitute(&mut effective, &mut template.clone(), &mut []);
    labels::adopts_newer(&Labels::new(), &effective.labels)
}

fn compose(call: &Call<'_>, view: &dyn View, request: Request) -> Result<ClusterAdopt, Error> {
    let Request {
        mut cluster,
        groups,
        observed_labels,
        ca_certificate: certificate,
        ca_key: key,
        description,
    } = request;
    let missing = || {
        Error::invalid(format!(
            "the template {} does not exist; run `jeroboam import magnum` first",
            cluster.template_id
        ))
    };
    let template = template::query::by_id(view, cluster.template_id)?.ok_or_else(missing)?.spec;
    check_template(&template)?;
    let unusable = || {
        Error::invalid(format!("an adoption needs the driver {DRIVER}, which is not enabled on any member"))
    };
    let driver = driver::usable(view, &call.app.settings)?
        .find(|driver| driver.name() == DRIVER)
        .ok_or_else(unusable)?;
    if keep_behaviour(&mut cluster, &template, &groups, observed_labels) {
        cluster.wanted.label_version = driver::spec_version(call, view, DRIVER)?;
    }
    let adopted = driver
        .adopt(Records { cluster: &cluster, template: &template, groups: &groups }, &description)
        .map_err(Error::invalid)?;
    let backend_id = cluster.adoption.as_ref().map(|adoption| adoption.backend_name.clone());
    cluster.observed =
        Some(Observed { backend_id, api_address: Some(adopted.api_address), ..Observed::default() });

    CertificateAuthority::from_pem(&certificate, &key)
        .map_err(|error| Error::invalid(format!("the CA cannot be used: {error}")))?;
    // The other two CAs are new. As in every cluster of this driver, the real ones sign nothing for tenants.
    let (data_key, mut secrets) = encrypt::keyed_authorities(call, view, cluster.id, COE)?;
    let key = encrypt::encrypt(&data_key, &Purpose::Cluster.field(), &Secret::from(key))?;
    secrets.authorities.retain(|authority| authority.purpose() != Purpose::Cluster);
    secrets.authorities.insert(
        0,
        cluster_secrets::CertificateAuthority { purpose: Purpose::Cluster.into(), certificate, key },
    );
    let provisioner = encrypt::encrypt(&data_key, PROVISIONER, &Secret::new(adopted.secret))?;
    Ok(ClusterAdopt { cluster, groups, secrets, provisioner, rows: adopted.rows })
}
