//! The script with which the successor of a master shows that it runs pods, while its predecessor still
//! serves (`drivers/boot/src/joined-rehearsal.sh`). It has none of the cluster's keys.

use drivers_boot as boot;
use drivers_core::{DesiredCluster, Error};

use super::{
    file::NodeFile,
    node_certificates,
    script::{self, Image},
};
use crate::{
    base::settings::Settings,
    definitions::inherited,
    records::{keys, slot::Slot, state::State},
};

/// The step of the heartbeat with which a node reports its success.
pub(crate) const ENDED: &str = "its predecessor to leave";

pub(crate) async fn render(
    settings: &Settings,
    desired: &DesiredCluster,
    state: &State,
    slot: &Slot,
    image: Image<'_>,
) -> Result<String, Error> {
    let wall_ms = desired.ledger.store()?.wall_ms();
    let kubeadm = script::kubeadm_of(desired, state, slot, image)?;
    let authority = desired.authorities.valid_at(wall_ms).await?;
    let mut files = vec![
        NodeFile::new("ca.crt", authority.certificate_pem()),
        NodeFile::new("rehearsal.yaml", kubeadm.init()?),
        node_certificates::of_kubelet(&authority, slot, wall_ms)?,
    ];
    // They may tell containerd where the images are.
    if kubeadm.config.inherited.is_some() {
        let mut keys = keys::read(desired).await?;
        files.push(NodeFile::new("inherited", inherited::take_files(&mut keys, true)));
    }
    let mut values = script::settings_of(settings, state, &kubeadm);
    values.push(("TRUST", "{}".to_owned()));
    values.push(("REHEARSED", ENDED.to_owned()));
    script::assemble(boot::REHEARSAL, &values, &files, "rehearse")
}
