//! The row type. Its constructors set the usual values, so that the table lists only exceptions.

/// A method and a path pattern, as the router has them.
pub(super) type Route = (&'static str, &'static str);

/// A row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    /// `R-…` for Magnum's behavior, `J-…` for an extension.
    pub(super) id: &'static str,
    /// The request to play; `None` for a row that states a rule.
    pub(super) call: Option<Call>,
    /// The names of additional tests.
    pub(super) tests: &'static [&'static str],
    /// Additional routes that the row covers.
    pub(super) routes: &'static [Route],
}

/// A request and its expected responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) verb: &'static str,
    pub(super) path: &'static str,
    /// With its question mark, or empty.
    pub(super) query: &'static str,
    pub(super) body: &'static str,
    /// The expected status from each minor version on, starting at 1.
    pub(super) versions: &'static [(u8, u16)],
    /// An authorized caller.
    pub(super) token: &'static str,
    /// An authenticated caller who is denied, if there is one.
    pub(super) small: Option<&'static str>,
    /// The status for another project.
    pub(super) foreign: Option<u16>,
    /// The status for another project's administrator.
    pub(super) chief: Option<u16>,
    /// The listed object, and whether another project's administrator sees it.
    pub(super) lists: Option<(&'static str, bool)>,
    /// The status for a missing object.
    pub(super) unknown: u16,
    /// The fixture to use.
    pub(super) on: Subject,
    /// Wrong requests.
    pub(super) wrong: &'static [InvalidRequest],
}

/// The kinds of fixture.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    /// A cluster on one Docker Engine; a container that is stopped.
    Usual,
    /// A cluster whose driver supports node groups.
    Grouped,
    /// A container that is paused.
    Paused,
}

/// An invalid request, sent at the newest version by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidRequest {
    pub(super) status: u16,
    /// Empty: that of the row.
    pub(super) path: &'static str,
    pub(super) body: &'static str,
    /// Empty: that of the row.
    pub(super) token: &'static str,
    /// 0: the newest.
    pub(super) version: u8,
}

/// Refused because of its body.
pub(super) const fn body(status: u16, body: &'static str) -> InvalidRequest {
    InvalidRequest { status, path: "", body, token: "", version: 0 }
}

/// Refused because of its path or query.
pub(super) const fn path(status: u16, path: &'static str) -> InvalidRequest {
    InvalidRequest { status, path, body: "", token: "", version: 0 }
}

impl InvalidRequest {
    pub(super) const fn with(mut self, body: &'static str) -> Self {
        self.body = body;
        self
    }
    pub(super) const fn as_(mut self, token: &'static str) -> Self {
        self.token = token;
        self
    }
    pub(super) const fn at(mut self, version: u8) -> Self {
        self.version = version;
        self
    }
}

/// A call on one object, which other projects cannot see but their administrators can.
pub(super) const fn thing(verb: &'static str, path: &'static str, versions: &'static [(u8, u16)]) -> Call {
    Call {
        verb,
        path,
        query: "",
        body: "",
        versions,
        token: "member",
        small: Some("reader"),
        foreign: Some(404),
        chief: Some(match versions {
            [.., (_, status)] => *status,
            [] => 0,
        }),
        lists: None,
        unknown: 404,
        on: Subject::Usual,
        wrong: &[],
    }
}

/// A call without a target object.
pub(super) const fn collection(
    verb: &'static str,
    path: &'static str,
    versions: &'static [(u8, u16)],
) -> Call {
    Call { foreign: None, chief: None, ..thing(verb, path, versions) }
}

/// A list: also checks pagination errors and visibility.
pub(super) const fn list(
    path: &'static str,
    versions: &'static [(u8, u16)],
    of: &'static str,
    wide: bool,
) -> Call {
    Call { lists: Some((of, wide)), small: Some("nobody"), ..collection("GET", path, versions) }
}

impl Call {
    pub(super) const fn query(mut self, query: &'static str) -> Self {
        self.query = query;
        self
    }
    pub(super) const fn body(mut self, body: &'static str) -> Self {
        self.body = body;
        self
    }
    /// Readers may, too.
    pub(super) const fn read(mut self) -> Self {
        self.small = Some("nobody");
        self
    }
    /// Administrators only.
    pub(super) const fn admin(mut self) -> Self {
        self.token = "admin";
        self.small = Some("member");
        self
    }
    /// Administrators of other projects do not see it either.
    pub(super) const fn own(mut self) -> Self {
        self.chief = Some(404);
        self
    }
    /// It belongs to no project.
    pub(super) const fn nobodys(mut self) -> Self {
        self.foreign = None;
        self.chief = None;
        self
    }
    pub(super) const fn foreign(mut self, status: u16) -> Self {
        self.foreign = Some(status);
        self
    }
    pub(super) const fn chief(mut self, status: u16) -> Self {
        self.chief = Some(status);
        self
    }
    pub(super) const fn unknown(mut self, status: u16) -> Self {
        self.unknown = status;
        self
    }
    pub(super) const fn on(mut self, on: Subject) -> Self {
        self.on = on;
        self
    }
    pub(super) const fn wrong(mut self, wrong: &'static [InvalidRequest]) -> Self {
        self.wrong = wrong;
        self
    }

    /// The status under a minor version.
    pub(super) fn status(&self, minor: u8) -> u16 {
        self.versions.iter().rev().find(|(from, _)| *from <= minor).map_or(0, |(_, status)| *status)
    }
}

/// A row that is played.
pub(super) const fn played(id: &'static str, call: Call) -> Row {
    Row { id, call: Some(call), tests: &[], routes: &[] }
}

/// A row that is covered by named tests.
pub(super) const fn held(id: &'static str, routes: &'static [Route], tests: &'static [&'static str]) -> Row {
    Row { id, call: None, tests, routes }
}

impl Row {
    /// Adds named tests.
    pub(super) const fn and(mut self, tests: &'static [&'static str]) -> Self {
        self.tests = tests;
        self
    }
    /// Adds covered routes.
    pub(super) const fn also(mut self, routes: &'static [Route]) -> Self {
        self.routes = routes;
        self
    }
    /// All its routes.
    pub(super) fn routes(&self) -> Vec<Route> {
        let played = self.call.map(|call| (call.verb, call.path));
        played.into_iter().chain(self.routes.iter().copied()).collect()
    }
}
