//! Asks an origin about real directories, which change between the questions.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use rc_node_model::command::local_view::{VIEWS_DIR, ViewId, ViewOffer};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::DeviceId;

use super::OfferedView;
use crate::content::hash_of;
use crate::facts::{PIECE_BYTES, ViewAnswer, ViewQuestion};
use crate::hub::{ViewHub, ViewSettings};
use crate::wire::ViewFailure;

struct NoNetwork;

#[async_trait]
impl PeerNetwork for NoNetwork {
    fn linked(&self) -> Vec<DeviceId> {
        Vec::new()
    }

    async fn open(&self, _: DeviceId) -> std::io::Result<Box<dyn PeerStream>> {
        Err(std::io::ErrorKind::NotConnected.into())
    }
}

/// A home directory of which `app` is offered.
struct Laptop {
    home: PathBuf,
    data_dir: PathBuf,
    _dir: tempfile::TempDir,
}

impl Laptop {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        let laptop = Self { home: top.join("home"), data_dir: top.join("data"), _dir: dir };

        fs::create_dir_all(laptop.data_dir.join(VIEWS_DIR)).unwrap();
        for file in ["app/run", "app/listed", "app/lib/module", "diary/may", ".ssh/key"] {
            laptop.install(file, "old");
        }
        laptop
    }

    /// Replaces a file as a package manager does.
    fn install(&self, file: &str, content: &str) {
        let path = self.home.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path.with_extension("new"), content).unwrap();
        fs::rename(path.with_extension("new"), path).unwrap();
    }

    /// Begins the job with this number, or goes on with it after a restart of the node.
    fn job(&self, number: u8) -> Arc<OfferedView> {
        let id = ViewId([number; 16]);
        let mut offer = ViewOffer::default();
        offer.shell.home.clone_from(&self.home);
        offer.paths = vec![self.home.join("app")];
        // The clock of file systems is too coarse to tell the files from the job's start, so all count as younger.
        offer.created_ns = 0;
        fs::write(id.offer_file(&self.data_dir), serde_json::to_vec(&offer).unwrap()).unwrap();

        let hub = ViewHub::new(ViewSettings {
            me: DeviceId::default(),
            network: Arc::new(NoNetwork),
            data_dir: self.data_dir.clone(),
            content_bytes_max: 1 << 20,
            own_paths: Arc::default(),
        });
        Arc::new(OfferedView::load(&hub.0, id).unwrap())
    }

    fn piece(&self, file: &str) -> ViewQuestion {
        ViewQuestion::Piece(self.home.join(file), 0)
    }

    fn changed(&self, file: &str) -> ViewFailure {
        ViewFailure::Changed(self.home.join(file).display().to_string())
    }
}

async fn answer(view: &Arc<OfferedView>, question: ViewQuestion) -> Result<ViewAnswer, ViewFailure> {
    Ok(view.ask(question).await?.facts.remove(0).1)
}

/// Changes a file until the clock of its file system has moved on.
fn install_later(laptop: &Laptop, file: &str) {
    use std::os::unix::fs::MetadataExt;
    let changed = |path: &Path| path.metadata().map(|about| (about.ctime(), about.ctime_nsec())).unwrap();
    laptop.install("clock", "");
    let began = changed(&laptop.home.join("clock"));

    laptop.install(file, "new");
    while changed(&laptop.home.join(file)) <= began {
        laptop.install(file, "new");
    }
}

#[tokio::test]
async fn an_upgrade_never_gives_a_mixture() {
    let laptop = Laptop::new();
    let view = laptop.job(1);
    let first = answer(&view, laptop.piece("app/run")).await.unwrap();
    assert_eq!(view.content(hash_of(b"old")), Ok(Some(b"old".to_vec())));

    for file in ["app/run", "app/listed", "app/lib/module"] {
        install_later(&laptop, file);
    }
    // The second view is the first one after a restart of the node.
    for view in [view, laptop.job(1)] {
        assert_eq!(answer(&view, laptop.piece("app/run")).await.as_ref(), Ok(&first));
        assert_eq!(view.content(hash_of(b"old")), Err(laptop.changed("app/run")));
        assert_eq!(answer(&view, laptop.piece("app/listed")).await, Err(laptop.changed("app/listed")));
        assert_eq!(answer(&view, laptop.piece("app/lib/module")).await, Err(laptop.changed("app/run")));
    }

    let next = answer(&laptop.job(2), laptop.piece("app/lib/module")).await.unwrap();
    assert_eq!(next.content(), Some(hash_of(b"new")));
}

#[tokio::test]
async fn a_change_that_the_job_has_not_seen_is_harmless() {
    let laptop = Laptop::new();
    let view = laptop.job(1);
    answer(&view, laptop.piece("app/run")).await.unwrap();

    install_later(&laptop, "app/lib/module");
    fs::hard_link(laptop.home.join("app/listed"), laptop.home.join("twin")).unwrap();
    assert_eq!(answer(&view, laptop.piece("app/lib/module")).await.unwrap().content(), Some(hash_of(b"new")));
    assert_eq!(answer(&view, laptop.piece("app/listed")).await.unwrap().content(), Some(hash_of(b"old")));
}

#[tokio::test]
async fn no_question_reaches_a_private_file() {
    let laptop = Laptop::new();
    std::os::unix::fs::symlink("../diary", laptop.home.join("app/dir")).unwrap();
    std::os::unix::fs::symlink("../diary/may", laptop.home.join("app/file")).unwrap();
    let view = laptop.job(1);

    for file in ["diary/may", ".ssh/key", "app/../diary/may", "app/dir/may", "app/file"] {
        let content = answer(&view, laptop.piece(file)).await.ok().and_then(|answer| answer.content());
        assert_eq!(content, None, "{file}");
    }
    assert_eq!(view.content(hash_of(b"old")), Ok(None));

    let name = |file: &str| ViewQuestion::Name(laptop.home.join(file));
    let Ok(ViewAnswer::Withheld { wanted, is_told: false }) = answer(&view, name("diary/may")).await else { panic!() };
    assert_eq!([&*wanted.shown, &wanted.grant_word], ["~/diary/may", "~/diary"]);
    assert_eq!(answer(&view, name("diary/june")).await, Ok(ViewAnswer::Absent));
    assert_eq!(answer(&view, name(".ssh/key")).await, Ok(ViewAnswer::Absent));

    let hash = answer(&view, ViewQuestion::Listing(laptop.home.join("diary"))).await.unwrap().content().unwrap();
    let listing = view.record.listing(hash).unwrap();
    assert!(listing.is_partial && listing.entries.is_empty() && listing.private_names.is_empty());
}

#[tokio::test]
async fn the_next_job_inherits_the_facts_that_still_hold() {
    let laptop = Laptop::new();
    let questions = ["app/run", "app/lib/module"].map(|file| laptop.piece(file));
    let view = laptop.job(1);
    for question in &questions {
        answer(&view, question.clone()).await.unwrap();
    }
    view.note_use(7, questions.to_vec()).await;

    install_later(&laptop, "app/lib/module");
    let inherited = |job, program| {
        let facts = laptop.job(job).open(program).unwrap();
        questions.each_ref().map(|question| facts.iter().any(|(other, _)| other == question))
    };
    assert_eq!(inherited(2, 7), [true, false]);
    assert_eq!(inherited(3, 8), [false, false]);
}

#[tokio::test]
async fn a_large_file_is_read_only_where_it_is_asked_for() {
    let laptop = Laptop::new();
    fs::File::create(laptop.home.join("app/model")).unwrap().set_len(100 * PIECE_BYTES + 5).unwrap();
    let view = laptop.job(1);

    let last = answer(&view, ViewQuestion::Piece(laptop.home.join("app/model"), 100)).await.unwrap();
    assert_eq!(last.content(), Some(hash_of(&[0; 5])));
    assert_eq!(
        view.record.facts().iter().filter(|(question, _)| matches!(question, ViewQuestion::Piece(..))).count(),
        1
    );
}
