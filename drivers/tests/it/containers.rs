//! The parts of the contract that every engine of containers is held to, each as a test of its own.

/// Writes the tests, for a function that gives a part a place and says what came of it.
macro_rules! containers {
    ($inhabit:ident) => {
        #[tokio::test]
        async fn a_container_is_made_once() {
            $inhabit(|place| async move { contract::adoption(&place).await }).await;
        }

        #[tokio::test]
        async fn an_owner_may_die_at_any_moment() {
            $inhabit(|place| async move { contract::interruption(&place).await }).await;
        }

        #[tokio::test]
        async fn a_container_lives_and_ends() {
            $inhabit(|place| async move { contract::life(&place).await }).await;
        }

        #[tokio::test]
        async fn a_container_belongs_to_its_cluster() {
            $inhabit(|place| async move { contract::ownership(&place).await }).await;
        }

        #[tokio::test]
        async fn senseless_wishes_are_refused() {
            $inhabit(|place| async move { contract::refusals(&place).await }).await;
        }
    };
}
