//! The routes for the jobs of `map`. Those for batches list, show, cancel and retry them.

use crate::endpoint::routes;
use crate::map_job::MapJobView;
#[cfg(test)]
use crate::map_job::{MapJobRequest, MapProgress};

routes! {
    /// The device that has the files of a `map`, and what each device did.
    MAP_JOB: Quick = GET "/v1/maps/{id}" () -> MapJobView;
    /// Begins the job of a `map`, and returns the id of its first task.
    BEGIN_MAP_JOB: Owner = PUT "/v1/maps/{id}" (; MapJobRequest) -> String;
    /// Stores how far the job of a `map` is, and returns on how many disks.
    REPORT_MAP_JOB: Owner = POST "/v1/maps/{id}/progress" (; MapProgress) -> usize;
}
