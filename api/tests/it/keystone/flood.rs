//! A source over its rate limit cannot flood Keystone.

use std::{sync::Arc, time::Instant};

use api::{Identity, Keystone, KeystoneSettings, Rate};
use openstack::Limits;
use raft::platform::OsWallClock;

use super::mock::{MockKeystone, TokenOwner, TokenScope};
use crate::server::Server;

const FLOOD: usize = 200;

#[tokio::test]
async fn rate_limited_source_causes_few_validations() {
    let double = MockKeystone::start().await;
    double.knows("root", TokenOwner { user: "root", of: TokenScope::Project("cloud"), roles: &["admin", "member", "reader"] });
    let keystone = Keystone::new(double.session(Limits::default()), KeystoneSettings::default(), Arc::new(OsWallClock));
    let server = Server::start_as(Identity::Keystone(Arc::new(keystone)), |settings| {
        settings.trust_forwarded = true;
        settings.source_rate = Some(Rate { per_second: 1, burst: 1 });
    })
    .await;
    let ask = |from: &str, token: &str| server.get("/v1/jeroboam/status").header("x-forwarded-for", from).as_(token).send();
    ask("192.0.2.1", "root").await.is(200);
    let (began, before) = (Instant::now(), double.asked());
    for number in 0..FLOOD {
        let status = ask("192.0.2.1", &format!("made-up-{number}")).await.status.as_u16();
        assert!(matches!(status, 401 | 429), "{status}");
    }
    // A burst of ten; then one per second, plus one when the source's own bucket refills.
    let most = 12 + 2 * usize::try_from(began.elapsed().as_secs()).unwrap();
    assert!(double.asked() - before <= most, "{} of {FLOOD} were asked about", double.asked() - before);
    ask("192.0.2.1", "root").await.is(200);
    ask("192.0.2.2", "made-up").await.is(401);
}
