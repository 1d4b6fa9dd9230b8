//! The contract checks that apply to every container engine, each as a separate test.

/// Generates the tests, given a function that runs a check on a fixture.
macro_rules! containers {
    ($inhabit:ident) => {
        #[tokio::test]
        async fn container_is_created_once() {
            $inhabit(|place| async move { contract::adoption(&place).await }).await;
        }

        #[tokio::test]
        async fn an_owner_may_die_at_any_moment() {
            $inhabit(|place| async move { contract::interruption(&place).await }).await;
        }

        #[tokio::test]
        async fn container_runs_and_exits() {
            $inhabit(|place| async move { contract::lifecycle(&place).await }).await;
        }

        #[tokio::test]
        async fn a_container_belongs_to_its_cluster() {
            $inhabit(|place| async move { contract::ownership(&place).await }).await;
        }

        #[tokio::test]
        async fn invalid_specs_are_refused() {
            $inhabit(|place| async move { contract::refusals(&place).await }).await;
        }
    };
}
