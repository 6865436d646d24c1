//! Lists and runs stored templates, and runs shell lines with uploaded files.

use crate::handle::NodeApi;
use crate::jobs::JobOperations;
use crate::operations::catalog::take_entry;
use crate::secrets::SecretOperations;
use crate::submit::{SubmitOptions, TaskSubmitter};
use rc_node_base::blocking::compute;
use rc_node_model::api::{
    BatchAccepted, FileJob, FileJobAccepted, FileJobRequest, InvalidRequest, StoredTemplate, TaskRequests,
    TemplateRunRequest, TemplateView, may_use_secrets, secret_withheld_from,
};
use rc_node_model::catalog::{CatalogEntry, TemplateKind};
use rc_node_model::flow::plan::GivenValues;
use rc_node_model::problem::ApiProblem;

impl<N: NodeApi> JobOperations<'_, N> {
    /// The templates that this version can run, by name.
    pub async fn list_templates(&self) -> Result<Vec<TemplateView>, ApiProblem> {
        let catalog = self.cluster.catalog();
        let mut views = Vec::new();
        for (name, entry) in catalog.list::<TemplateKind>().await? {
            // Any member can store an entry, and a damaged one must not hide the others.
            let Ok(json) = catalog.payload(&entry).await else { continue };
            let view = compute(usize::MAX, || StoredTemplate::read(json.get()).map(|template| template.view(name)));
            views.extend(view.ok());
        }
        Ok(views)
    }

    /// Submits the template of this name, as a whole or not at all.
    pub async fn run_template(
        &self,
        name: &str,
        request: TemplateRunRequest,
        given_values: GivenValues,
        options: &SubmitOptions<'_>,
    ) -> Result<BatchAccepted, ApiProblem> {
        let catalog = self.cluster.catalog();
        let entry = take_entry(catalog.list::<TemplateKind>().await?, name, ApiProblem::template_not_found)?;
        let json = catalog.payload(&entry).await?;
        if may_use_secrets(json.get()) {
            self.check_author(&entry).await?;
        }

        let (head, tasks) = compute(usize::MAX, || {
            let template = StoredTemplate::read(json.get());
            let template = template.map_err(|error| InvalidRequest::new("template", error.message))?;
            template.job(&entry.name, &request, given_values)
        })?;
        self.submit_named(head, tasks, options).await
    }

    /// Submits a shell line with files: as a batch if it runs for each file, and otherwise as a task.
    pub async fn run_file_job(
        &self,
        request: FileJobRequest,
        options: &SubmitOptions<'_>,
    ) -> Result<FileJobAccepted, ApiProblem> {
        match compute(usize::MAX, || request.into_job())? {
            FileJob::EachFile(head, tasks) => {
                Ok(FileJobAccepted::Batch(Box::new(self.submit_named(head, tasks, options).await?)))
            }
            FileJob::OneTask(task) => {
                let mut views = TaskSubmitter::new(self.cluster).submit_tasks(TaskRequests::One(task), options).await?;
                let view = views.pop().ok_or_else(|| InvalidRequest::new("task", "was not stored"))?;
                Ok(FileJobAccepted::Task(Box::new(view)))
            }
        }
    }

    /// Refuses a template that would give its author a secret of this device.
    async fn check_author(&self, entry: &CatalogEntry<TemplateKind>) -> Result<(), ApiProblem> {
        let node = self.cluster.node();
        let author = node.task(entry.stored_as).await?.acceptor.map(|device| device.to_string()).unwrap_or_default();
        let runner = node.status().await?.id.to_string();
        let secrets = SecretOperations::new(self.cluster).list_secrets().await?;
        let Some(secret) = secret_withheld_from(&author, Some(&runner), &secrets) else { return Ok(()) };

        let why = format!("it uses secrets, and was stored on a device that may not use {}", secret.name);
        let problem = ApiProblem::from(InvalidRequest::new("template", why));
        Err(problem.hint("read it with `rc-node template show`, and add it again on this device"))
    }
}
