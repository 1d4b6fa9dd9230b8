//! The [engines](drivers_core::Engine) that several drivers share. That of Mesos is in `drivers-marathon`.

mod bounded_output;
pub mod docker;
pub mod kubernetes;
pub mod swarm;

/// Formats an error and its sources on one line.
fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let message = cause.to_string();
        if !text.contains(&message) {
            text = format!("{text}: {message}");
        }
        next = cause.source();
    }
    text
}
