//! The stack parameters for a cluster's Keystone trust, named as in Magnum.
//!
//! A node gets the trust at boot, and later ones through its server's metadata, which Heat updates in place
//! (`template/node.yaml`).

use drivers_core::{Trust, trust::Recipients};
use serde_json::{Map, Value};

use crate::stack::Stack;

/// Trusts are compared by this parameter, because Heat hides passwords.
const TRUST: &str = "trust_id";

/// The parameter that says which nodes get the trust. A stack without it gives the trust to all.
const NODES: &str = "trust_nodes";
const NONE: &str = "none";

/// Returns the parameters of a new stack. `needed` tells whether an add-on calls the cloud.
pub(super) fn initial(trust: Option<&Trust>, recipients: Recipients, needed: bool) -> Map<String, Value> {
    let nodes = match recipients {
        Recipients::All => "all",
        Recipients::AsNeeded if !needed => NONE,
        Recipients::AsNeeded | Recipients::Masters => "masters",
    };
    let mut all = if nodes == NONE { Map::new() } else { parameters(trust) };
    all.insert(NODES.to_owned(), nodes.into());
    all
}

/// Returns the parameters for a trust.
pub(super) fn parameters(trust: Option<&Trust>) -> Map<String, Value> {
    let Some(trust) = trust else { return Map::new() };
    let all = [
        ("auth_url", &trust.auth_url),
        ("trustee_user_id", &trust.trustee_user_id),
        ("trustee_password", &trust.trustee_password),
        (TRUST, &trust.trust_id),
    ];
    all.into_iter().map(|(name, text)| (name.to_owned(), text.as_str().into())).collect()
}

/// Returns `parameters`, or nothing if the stack already has this trust or gives it to no node.
pub(super) fn if_changed(stack: &Stack, parameters: Map<String, Value>) -> Map<String, Value> {
    let current = parameters.get(TRUST).and_then(Value::as_str) == stack.parameter(TRUST).as_deref();
    if current || stack.parameter(NODES).as_deref() == Some(NONE) { Map::new() } else { parameters }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn trust(id: &str) -> Trust {
        let text = |text: &str| text.to_owned();
        Trust {
            auth_url: text("http://k"),
            trustee_user_id: text("u"),
            trustee_password: text("pw"),
            trust_id: text(id),
        }
    }

    fn stack(parameters: &Value) -> Stack {
        let reported = json!({
            "id": "1",
            "stack_name": "n",
            "stack_status": "CREATE_COMPLETE",
            "parameters": parameters,
        });
        serde_json::from_value(reported).unwrap()
    }

    #[test]
    fn a_stack_whose_nodes_need_no_trust_never_holds_one() {
        let first = |recipients, needed| Value::Object(initial(Some(&trust("t1")), recipients, needed));
        let withheld = first(Recipients::AsNeeded, false);
        assert_eq!(withheld, json!({"trust_nodes": "none"}));
        assert!(if_changed(&stack(&withheld), parameters(Some(&trust("t2")))).is_empty());
        for (recipients, needed, nodes) in [
            (Recipients::AsNeeded, true, "masters"),
            (Recipients::Masters, false, "masters"),
            (Recipients::All, false, "all"),
        ] {
            assert_eq!(
                (&first(recipients, needed)[NODES], &first(recipients, needed)[TRUST]),
                (&json!(nodes), &json!("t1"))
            );
        }
    }

    #[test]
    fn stack_gets_each_trust_once() {
        let current = parameters(Some(&trust("t2")));
        let all = json!({
            "auth_url": "http://k",
            "trustee_user_id": "u",
            "trustee_password": "pw",
            "trust_id": "t2",
        });
        assert_eq!(Value::Object(current.clone()), all);
        let hidden = |id: &str| stack(&json!({"trustee_password": "******", "trust_id": id}));
        assert_eq!(if_changed(&hidden("t1"), current.clone()), current);
        assert!(if_changed(&hidden("t2"), current).is_empty());
        assert!(
            parameters(None).is_empty() && if_changed(&hidden(""), Map::new()).is_empty(),
            "of no trust nothing is told"
        );
    }
}
