//! Tells a test how much to do, so that all tests together take minutes unless somebody asks for more.

/// `all` if `RC_TEST_PART` is set, as `.ci/run slow` does; `some` in an ordinary run.
pub fn amount<T>(all: T, some: T) -> T {
    if std::env::var_os("RC_TEST_PART").is_some() { all } else { some }
}
