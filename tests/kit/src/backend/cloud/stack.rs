//! One stack: its machine groups, the action in progress, and the state that the action will produce.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::{Pace, text};

/// An action on a stack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    Update,
    Delete,
}

impl Action {
    fn word(self) -> &'static str {
        match self {
            Self::Create => "CREATE",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
        }
    }
}

/// The progress of an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Progress,
    Complete,
    Failed,
}

/// A machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    /// The server id, which is never reused.
    pub id: String,
    /// The server's IP address.
    pub address: String,
    /// The server's image.
    pub image: String,
    /// Whether a check found it broken.
    pub failed: bool,
}

/// A group of machines: numbers are never used again.
#[derive(Clone, Debug, Default)]
struct Group {
    servers: BTreeMap<u64, Server>,
    next: u64,
}

/// The prefix and suffix of a group's parameter and resource names: `minion` and nothing, or `minion` and
/// `_17`.
type Name = (&'static str, String);

/// A parameter of a template.
#[derive(Clone, Debug, Default)]
struct Parameter {
    /// The default value.
    default: Option<String>,
    hidden: bool,
}

/// A stack.
#[derive(Clone, Debug)]
pub struct Stack {
    /// The stack's id.
    pub id: String,
    /// The stack's name.
    pub name: String,
    /// The stack's tags.
    pub tags: Vec<String>,
    /// The parameters as submitted.
    pub parameters: Map<String, Value>,
    /// The most machines that were out of service at a time because of an update.
    pub most_out: usize,
    /// The address that it reports in the place of the cloud's common one.
    pub api_address: Option<String>,
    pub(super) action: Action,
    state: State,
    reason: String,
    /// The time at which the current action ends.
    pub(super) due: u64,
    fails: bool,
    known: BTreeMap<String, Parameter>,
    groups: BTreeMap<Name, Group>,
}

/// Fails if the request cannot create a stack.
pub(super) fn validate(name: &str, body: &Value) -> Result<(), String> {
    let first = name.bytes().next().is_some_and(|byte| byte.is_ascii_alphabetic());
    if !first
        || name.len() > 255
        || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
    {
        return Err(format!(
            "Invalid stack name {name} must contain only alphanumeric or \"_-.\" characters, must start \
             with alpha"
        ));
    }
    if body.get("tags").and_then(Value::as_str).is_some_and(|tags| tags.split(',').any(|tag| tag.len() > 80))
    {
        return Err("a tag is longer than 80 characters".to_owned());
    }
    let template = text(body, "template");
    if !template.contains("heat_template_version") {
        return Err("The template version is missing".to_owned());
    }
    let known = parameters(template);
    let given = body.get("parameters").and_then(Value::as_object).cloned().unwrap_or_default();
    if let Some(unknown) = given.keys().find(|name| !known.contains_key(*name)) {
        return Err(format!("The Parameter ({unknown}) was not defined in template."));
    }
    complete(&known, &given)
}

/// Fails if a parameter without a default is missing.
fn complete(known: &BTreeMap<String, Parameter>, given: &Map<String, Value>) -> Result<(), String> {
    let missing =
        known.iter().find(|(name, parameter)| parameter.default.is_none() && !given.contains_key(*name));
    missing.map_or(Ok(()), |(name, _)| Err(format!("The Parameter ({name}) was not provided.")))
}

/// Extracts a template's parameters by indentation. Nothing else of the template is parsed.
fn parameters(template: &str) -> BTreeMap<String, Parameter> {
    let mut known: BTreeMap<String, Parameter> = BTreeMap::new();
    let mut inside = false;
    let mut last = String::new();
    for line in template.lines().filter(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
    {
        let indentation = line.len() - line.trim_start().len();
        let (word, rest) = line.trim().split_once(':').unwrap_or((line.trim(), ""));
        match (indentation, word) {
            (0, _) => inside = word == "parameters",
            (2, _) if inside => {
                word.clone_into(&mut last);
                known.insert(last.clone(), Parameter::default());
            }
            (4, "default") if inside => {
                // An empty list is shown as an empty text.
                let text = rest.trim().trim_matches('\'').trim_start_matches("[]").to_owned();
                known.entry(last.clone()).or_default().default = Some(text);
            }
            (4, "hidden") if inside => known.entry(last.clone()).or_default().hidden = true,
            _ => {}
        }
    }
    known
}

impl Stack {
    pub(super) fn new(id: String, name: String, body: &Value) -> Self {
        let parameters = body.get("parameters").and_then(Value::as_object).cloned().unwrap_or_default();
        Self {
            id,
            name,
            tags: tags(body),
            parameters,
            most_out: 0,
            api_address: None,
            action: Action::Create,
            state: State::Progress,
            reason: String::new(),
            due: 0,
            fails: false,
            known: self::parameters(text(body, "template")),
            groups: BTreeMap::new(),
        }
    }

    /// Returns the cluster named in the stack's tags.
    pub fn cluster(&self) -> &str {
        self.tags.iter().find_map(|tag| tag.strip_prefix("jeroboam.cluster=")).unwrap_or_default()
    }

    /// Returns the worker machines.
    pub fn minions(&self) -> impl Iterator<Item = &Server> {
        self.servers(|noun| noun != "master")
    }

    /// Returns the master machines.
    pub fn masters(&self) -> impl Iterator<Item = &Server> {
        self.servers(|noun| noun == "master")
    }

    fn servers(&self, of: impl Fn(&str) -> bool) -> impl Iterator<Item = &Server> {
        self.groups
            .iter()
            .filter(move |((noun, _), _)| of(noun))
            .flat_map(|(_, group)| group.servers.values())
    }

    /// Returns all machines with their host names.
    pub fn named_servers(&self) -> impl Iterator<Item = (String, &Server)> {
        self.groups.iter().flat_map(|((noun, end), group)| {
            group
                .servers
                .iter()
                .map(move |(index, server)| (format!("{noun}{}-{index:06}", end.replace('_', "-")), server))
        })
    }

    /// Returns the machine groups of the template.
    fn names(&self) -> Vec<Name> {
        let name = |parameter: &String| {
            let group = parameter.strip_prefix("number_of_")?;
            ["master", "minion"]
                .into_iter()
                .find_map(|noun| Some((noun, group.strip_prefix(noun)?.strip_prefix('s')?.to_owned())))
        };
        self.known.keys().filter_map(name).collect()
    }

    /// Returns the number of machines ever created for the stack.
    pub fn made(&self) -> u64 {
        self.groups.values().map(|group| group.next).sum()
    }

    /// Returns the status, such as `CREATE_COMPLETE`.
    pub fn status(&self) -> String {
        let state = match self.state {
            State::Progress => "IN_PROGRESS",
            State::Complete => "COMPLETE",
            State::Failed => "FAILED",
        };
        format!("{}_{state}", self.action.word())
    }

    pub(super) fn gone(&self) -> bool {
        self.action == Action::Delete && self.state == State::Complete
    }

    pub(super) fn working(&self) -> bool {
        self.state == State::Progress
    }

    pub(super) fn begin(&mut self, action: Action, pace: Pace) {
        self.action = action;
        self.state = State::Progress;
        self.reason = format!("Stack {} started", action.word());
        self.due = pace.now.saturating_add(pace.takes);
        self.fails = pace.fails;
        if action == Action::Update {
            let out: usize = self.groups.iter().map(|(name, group)| group.out(self, name)).sum();
            self.most_out = self.most_out.max(out);
        }
    }

    /// Applies a new template, parameters and tags. Omitted values are kept, including the servers to remove.
    /// Like a real update, it ignores parameters that the template lacks.
    pub(super) fn take(&mut self, body: &Value) -> Result<(), String> {
        let template = text(body, "template");
        let known = if template.is_empty() { self.known.clone() } else { parameters(template) };
        let mut parameters = self.parameters.clone();
        parameters.extend(body.get("parameters").and_then(Value::as_object).cloned().unwrap_or_default());
        parameters.retain(|name, _| known.contains_key(name));
        complete(&known, &parameters)?;
        if body.get("tags").is_some() {
            self.tags = tags(body);
        }
        self.known = known;
        self.parameters = parameters;
        Ok(())
    }

    /// Finishes the action if it is due, and returns whether that deleted the stack.
    pub(super) fn settle(&mut self, now: u64, next: &mut u64) -> bool {
        if !self.working() || self.due > now {
            return false;
        }
        let word = self.action.word();
        if self.fails {
            self.state = State::Failed;
            self.reason = format!(
                "Resource {word} failed: ResourceInError: resources.minions: Went to status ERROR due to \
                 \"No valid host\""
            );
            return false;
        }
        self.state = State::Complete;
        self.reason = format!("Stack {word} completed successfully");
        if self.action == Action::Delete {
            self.groups.values_mut().for_each(|group| group.servers.clear());
            return true;
        }
        let mut groups = std::mem::take(&mut self.groups);
        for name in self.names() {
            groups.entry(name).or_default();
        }
        // A group that the template no longer has is scaled to zero.
        groups.iter_mut().for_each(|(name, group)| group.reconcile_group(self, name, next));
        self.groups = groups;
        false
    }

    pub(super) fn fail(&mut self, server: &str) {
        for one in self
            .groups
            .values_mut()
            .flat_map(|group| group.servers.values_mut())
            .filter(|one| one.id == server)
        {
            one.failed = true;
        }
    }

    fn number(&self, name: &str) -> usize {
        let value = self.parameters.get(name);
        let number = value.and_then(Value::as_u64).or_else(|| value?.as_str()?.parse().ok());
        usize::try_from(number.unwrap_or(0)).unwrap_or(0)
    }

    fn word(&self, name: &str) -> String {
        self.parameters.get(name).and_then(Value::as_str).unwrap_or_default().to_owned()
    }

    /// Returns a JSON parameter, submitted either as JSON or as a string.
    fn json(&self, name: &str) -> Value {
        match self.parameters.get(name) {
            Some(Value::String(text)) => serde_json::from_str(text).unwrap_or(Value::Null),
            Some(value) => value.clone(),
            None => Value::Null,
        }
    }

    fn removed(&self) -> Vec<String> {
        let value = self.parameters.get("minions_to_remove");
        match value {
            Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            Some(Value::String(text)) => text.split(',').map(str::to_owned).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the desired image of a machine in a group.
    fn image(&self, (noun, end): &Name, number: u64) -> String {
        let own = self.json(&format!("{noun}_images{end}"));
        let own = own.get(number.to_string()).and_then(Value::as_str).map(str::to_owned);
        own.unwrap_or_else(|| self.word(&format!("{noun}_image{end}")))
    }

    /// Returns the desired size of a group.
    fn wanted(&self, (noun, end): &Name) -> usize {
        self.number(&format!("number_of_{noun}s{end}"))
    }

    /// Renders the stack as a list row.
    pub(super) fn row(&self) -> Value {
        json!({
            "id": self.id,
            "stack_name": self.name,
            "stack_status": self.status(),
            "stack_status_reason": self.reason,
            "tags": self.tags,
            "creation_time": "2026-01-01T00:00:00Z",
            "updated_time": null,
            "links": [],
        })
    }

    /// Renders the stack's details, with every template parameter as a string, including defaults.
    pub(super) fn shown(&self, docker: &str) -> Value {
        let mut shown = self.row();
        let text = |value: &Value| match value {
            Value::String(text) => text.clone(),
            Value::Array(list) => list.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","),
            other => other.to_string(),
        };
        let parameter = |(name, parameter): (&String, &Parameter)| {
            let given = self.parameters.get(name).map(text).or_else(|| parameter.default.clone());
            (name.clone(), if parameter.hidden { json!("******") } else { json!(given) })
        };
        let parameters: Map<String, Value> = self.known.iter().map(parameter).collect();
        let ready = self.state == State::Complete && !self.gone();
        let output =
            |key: String, value: Value| json!({"output_key": key, "output_value": value, "description": ""});
        let mut outputs = vec![output(
            "api_address".to_owned(),
            if ready { json!(self.api_address.as_deref().unwrap_or(docker)) } else { Value::Null },
        )];
        let none = Group::default();
        let names = self.names();
        let groups: Vec<(&Name, &Group)> =
            names.iter().map(|name| (name, self.groups.get(name).unwrap_or(&none))).collect();
        outputs.extend(
            groups.iter().map(|((noun, end), group)| output(format!("{noun}_ids{end}"), group.ids())),
        );
        outputs.extend(
            groups
                .iter()
                .map(|((noun, end), group)| output(format!("{noun}_addresses{end}"), group.addresses())),
        );
        if let Some(shown) = shown.as_object_mut() {
            shown.insert("parameters".to_owned(), parameters.into());
            shown.insert("disable_rollback".to_owned(), true.into());
            shown.insert("outputs".to_owned(), outputs.into());
        }
        shown
    }

    /// Renders the machines as stack resources.
    pub(super) fn resources(&self) -> Value {
        let row = |(number, server): (&u64, &Server)| {
            let status = if server.failed { "CHECK_FAILED" } else { "CREATE_COMPLETE" };
            json!({
                "resource_name": "server",
                "resource_type": "OS::Nova::Server",
                "physical_resource_id": server.id,
                "parent_resource": number.to_string(),
                "resource_status": status,
                "resource_status_reason": "",
            })
        };
        self.groups.values().flat_map(|group| &group.servers).map(row).collect()
    }
}

impl Group {
    /// Reconciles a group's machines with the parameters.
    fn reconcile_group(&mut self, stack: &Stack, name: &Name, next: &mut u64) {
        let removed = stack.removed();
        self.servers.retain(|_, server| !removed.contains(&server.id));
        let wanted = stack.wanted(name);
        while self.servers.len() > wanted {
            self.servers.pop_last();
        }
        while self.servers.len() < wanted {
            *next += 1;
            let [.., a, b, c] = next.to_be_bytes();
            let id = format!("server-{next}");
            let address = format!("10.{a}.{b}.{c}");
            self.servers.insert(self.next, Server { id, address, image: String::new(), failed: false });
            self.next += 1;
        }
        for (number, server) in &mut self.servers {
            let image = stack.image(name, *number);
            server.failed &= server.image == image;
            server.image = image;
        }
    }

    /// Returns how many machines the starting update takes out of service.
    fn out(&self, stack: &Stack, name: &Name) -> usize {
        let removed = stack.removed();
        let goes = |(number, server): &(&u64, &Server)| {
            removed.contains(&server.id) || server.image != stack.image(name, **number)
        };
        let named = self.servers.iter().filter(goes).count();
        named.max(self.servers.len().saturating_sub(stack.wanted(name)))
    }

    fn ids(&self) -> Value {
        self.by_number(|server| &server.id)
    }

    fn addresses(&self) -> Value {
        self.by_number(|server| &server.address)
    }

    fn by_number(&self, text: impl Fn(&Server) -> &String) -> Value {
        let rows: Map<String, Value> =
            self.servers.iter().map(|(number, server)| (number.to_string(), json!(text(server)))).collect();
        rows.into()
    }
}

fn tags(body: &Value) -> Vec<String> {
    let tags = text(body, "tags");
    tags.split(',').filter(|tag| !tag.is_empty()).map(str::to_owned).collect()
}
