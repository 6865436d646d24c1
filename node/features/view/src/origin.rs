//! A view on the device that offers it. The origin alone decides what a command gets: [`access`] has the rules, and the
//! user answers for all else.

mod access;
mod answers;
mod client;
mod disk;
mod files;
mod foresight;
mod libraries;
mod observe;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::PathBuf;
use std::sync::atomic::AtomicI64;
use std::sync::{Arc, Mutex, RwLock, RwLockReadGuard};

use rc_node_base::locks::{locked, unpoisoned};
use rc_node_model::command::local_view::{ShellState, ViewEvent, ViewId, WantedPath};

use crate::content::ContentStore;
use crate::facts::{ViewAnswer, ViewFact, ViewQuestion};
use crate::hub::HubState;
use crate::record::JobRecord;
use crate::wire::ViewFailure;
use access::AccessRules;
use answers::{AnswerBatch, Unanswered};
use files::{RecordItem, ViewFiles};
pub use libraries::fuzz_libraries;

/// Content up to this size comes with its hash. The worker may have it, but sending it takes less than a round trip.
const SMALL_CONTENT_BYTES: u64 = 128 << 10;
/// Limit on the facts that a job inherits.
const PROFILE_FACTS_MAX: usize = 8192;

/// Runs work that reads the disk.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ViewFailure> + Send + 'static,
) -> Result<T, ViewFailure> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(files::disk_failure("answer", &error.into())))
}

/// The reply to a question.
pub(crate) struct AnsweredQuestion {
    /// The answer, and then the facts that will probably be needed next.
    pub(crate) facts: Vec<ViewFact>,
    pub(crate) small_content: Vec<Vec<u8>>,
}

/// One view of this device.
pub(crate) struct OfferedView {
    id: ViewId,
    shell: ShellState,
    rules: RwLock<AccessRules>,
    record: JobRecord,
    store: Arc<ContentStore>,
    files: ViewFiles,
    /// The files that the job has read are known to be unchanged up to this time, in nanoseconds since 1970.
    unchanged_until_ns: AtomicI64,
    /// The programs whose profiles the job has inherited.
    inherited: Mutex<BTreeSet<u64>>,
    /// The questions that the job's commands have needed, by their programs.
    used: Mutex<BTreeMap<u64, Vec<ViewQuestion>>>,
    /// The grants that the user has refused. Locked while the user is asked, who gets one question at a time.
    refused: tokio::sync::Mutex<BTreeSet<PathBuf>>,
}

impl OfferedView {
    /// Reads the offer and the record. Blocks.
    pub(crate) fn load(hub: &HubState, id: ViewId) -> Result<Self, ViewFailure> {
        let files = ViewFiles::new(hub.settings.data_dir.clone(), id);
        let mut offer = files.offer()?;
        offer.shell.offered = offer.paths.iter().map(|path| (path.clone(), path.is_dir())).collect();
        let own_paths = locked(&hub.settings.own_paths).current();
        let mut rules = AccessRules::new(&offer.shell.home, offer.paths, own_paths);
        rules.home().clone_into(&mut offer.shell.real_home);

        let record = JobRecord::default();
        for item in files.record() {
            match item {
                RecordItem::Fact(fact) => _ = record.note(fact)?,
                RecordItem::Grant(path) => rules.offer(path),
            }
        }

        Ok(Self {
            id,
            shell: offer.shell,
            rules: RwLock::new(rules),
            record,
            store: Arc::clone(&hub.content),
            files,
            unchanged_until_ns: AtomicI64::new(offer.created_ns),
            inherited: Mutex::default(),
            used: Mutex::default(),
            refused: tokio::sync::Mutex::default(),
        })
    }

    pub(crate) const fn shell(&self) -> &ShellState {
        &self.shell
    }

    fn rules(&self) -> RwLockReadGuard<'_, AccessRules> {
        unpoisoned(self.rules.read())
    }

    fn variable(&self, name: &str) -> Option<&str> {
        self.shell.variables.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    /// Returns the whole record, with the facts that the last job with this program has used. Blocks.
    pub(crate) fn open(&self, program: u64) -> Result<Vec<ViewFact>, ViewFailure> {
        // A second worker waits here, and so gets these facts, too.
        let mut inherited = locked(&self.inherited);
        if inherited.insert(program) {
            let mut batch = AnswerBatch::new(self);
            batch.inherit(self.files.profile(program));
            batch.finish()?;
        }
        Ok(self.record.facts())
    }

    /// Answers a question, for which it may ask the user.
    pub(crate) async fn ask(self: &Arc<Self>, question: ViewQuestion) -> Result<AnsweredQuestion, ViewFailure> {
        if !question.is_valid() {
            return Ok(AnsweredQuestion { facts: vec![(question, ViewAnswer::Absent)], small_content: Vec::new() });
        }

        let mut refused = None;
        loop {
            let view = Arc::clone(self);
            let asked = question.clone();
            let grant = match blocking(move || Ok(view.answer_now(&asked))).await? {
                Ok(answered) => return Ok(answered),
                Err(Unanswered::Failed(failure)) => return Err(failure),
                Err(Unanswered::Private { grant }) => grant,
            };

            match &mut refused {
                // The user may answer for this path while the lock is awaited, so the loop looks again.
                None => refused = Some(self.refused.lock().await),
                Some(refused) => self.ask_user(&question, grant, refused).await?,
            }
        }
    }

    /// Blocks.
    fn answer_now(&self, question: &ViewQuestion) -> Result<AnsweredQuestion, Unanswered> {
        let is_new = self.record.answer(question).is_none();
        let mut batch = AnswerBatch::new(self);
        let answer = batch.answer(question);
        if let (Ok(answer), true) = (&answer, is_new) {
            batch.look_ahead(question, answer);
        }
        let new_facts = batch.finish()?;
        let answer = answer?;

        // Another worker may have the content of an old answer.
        let is_small = !matches!(answer, ViewAnswer::Piece { bytes, .. } if bytes > SMALL_CONTENT_BYTES);
        let content = match answer.content() {
            Some(hash) if is_new && is_small => self.content(hash)?,
            _ => None,
        };

        let small_content = content.into_iter().filter(|content| content.len() as u64 <= SMALL_CONTENT_BYTES).collect();
        let others = new_facts.into_iter().filter(|(other, _)| other != question);
        Ok(AnsweredQuestion { facts: [(question.clone(), answer)].into_iter().chain(others).collect(), small_content })
    }

    /// Either offers the grant, or answers the question with "withheld".
    async fn ask_user(
        &self,
        question: &ViewQuestion,
        grant: Option<PathBuf>,
        refused: &mut BTreeSet<PathBuf>,
    ) -> Result<(), ViewFailure> {
        let dir = self.files.dir();
        let wanted = WantedPath::new(question.path(), grant.as_deref(), &self.shell.real_home);

        if let Some(grant) = wanted.grant.clone().filter(|grant| !refused.contains(grant)) {
            if client::tell(&dir, self.id, &ViewEvent::Wanted(wanted.clone())).await {
                self.files.append(&[RecordItem::Grant(grant.clone())])?;
                unpoisoned(self.rules.write()).offer(grant);
                return Ok(());
            }
            refused.insert(grant);
        }

        let is_told = client::tell(&dir, self.id, &ViewEvent::Withheld(wanted.clone())).await;
        let mut batch = AnswerBatch::new(self);
        batch.note(question, ViewAnswer::Withheld { wanted, is_told })?;
        batch.finish().map(drop)
    }

    pub(crate) fn is_asking_user(&self) -> bool {
        self.refused.try_lock().is_err()
    }

    /// Notes the questions that a command has needed, for the next job with its program.
    pub(crate) async fn note_use(self: &Arc<Self>, program: u64, questions: Vec<ViewQuestion>) {
        let (is_first, facts) = {
            let mut used = locked(&self.used);
            let is_first = used.is_empty();
            let all = used.entry(program).or_default();
            let known: HashSet<_> = all.iter().cloned().collect();
            all.extend(questions.into_iter().filter(|question| !known.contains(question)));
            all.truncate(PROFILE_FACTS_MAX);
            (is_first, self.record.facts_for(all))
        };

        let is_file = |(question, _): &&ViewFact| matches!(question, ViewQuestion::Piece(_, 0));
        let files = facts.iter().filter(is_file).map(|(question, _)| question.path().to_owned());
        let event = ViewEvent::Used(files.filter(|path| path.to_str().is_some()).collect());

        let view = Arc::clone(self);
        drop(tokio::task::spawn_blocking(move || view.files.save_profile(program, &facts)).await);
        if is_first {
            client::tell(&self.files.dir(), self.id, &event).await;
        }
    }
}
