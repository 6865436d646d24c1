//! Asks the node about many tasks, some at a time.

use futures_util::{StreamExt, stream};

/// Number of concurrent requests about single tasks.
const CONCURRENT_MAX: usize = 64;

/// Runs a function for each item, a limited number at a time; the results keep their order.
pub(crate) async fn each<T, F: Future>(items: impl Iterator<Item = T>, query: impl Fn(T) -> F) -> Vec<F::Output> {
    stream::iter(items.map(query)).buffered(CONCURRENT_MAX).collect().await
}
