//! The format of each service's errors.

use serde_json::json;

use super::Service;
use crate::backend::world::{Answer, Effect, unchanged};

/// The response, and the effect for the journal.
pub(super) type Reply = (Answer, Effect);

impl Service {
    pub(super) fn error(self, status: u16, message: &str) -> Reply {
        let kind = match status {
            400 => "badRequest",
            403 => "forbidden",
            404 => "itemNotFound",
            413 => "overLimit",
            _ => "computeFault",
        };
        self.typed_error(status, kind, message)
    }

    pub(super) fn typed_error(self, status: u16, kind: &str, message: &str) -> Reply {
        let body = match self {
            Self::Keystone => json!({"error": {"code": status, "message": message, "title": kind}}),
            Self::Heat => {
                json!({
                    "code": status,
                    "title": kind,
                    "explanation": message,
                    "error": {"type": kind, "message": message},
                })
            }
            Self::Nova | Self::Cinder => json!({kind: {"code": status, "message": message}}),
            Self::Glance => json!({"code": status.to_string(), "message": message, "title": kind}),
            Self::Neutron => json!({"NeutronError": {"type": kind, "message": message, "detail": ""}}),
            Self::Octavia => json!({"faultcode": "Client", "faultstring": message, "debuginfo": null}),
            Self::Barbican => json!({"code": status, "title": kind, "description": message}),
        };
        unchanged(status, body)
    }

    pub(super) fn not_found(self, id: &str) -> Reply {
        self.error(404, &format!("{id} could not be found."))
    }
}
