//! A job object: the processes of one task, which none of them can leave. Windows ends them when its handle closes, also
//! because the node was killed.

use super::{check, memory_of, owned};
use crate::TreeUsage;
use rc_node_base::locks::locked;
use rc_node_base::usage::ResourceUsage;
use std::collections::BTreeMap;
use std::io;
use std::os::windows::io::{AsRawHandle, OwnedHandle};
use std::ptr::{null, null_mut};
use std::sync::{LazyLock, Mutex};
use windows_sys::Win32::Foundation::HANDLE;
use windows_sys::Win32::System::JobObjects::{
    AssignProcessToJobObject, CreateJobObjectW, IsProcessInJob, JOB_OBJECT_CPU_RATE_CONTROL_ENABLE,
    JOB_OBJECT_CPU_RATE_CONTROL_HARD_CAP, JOB_OBJECT_LIMIT_ACTIVE_PROCESS, JOB_OBJECT_LIMIT_DIE_ON_UNHANDLED_EXCEPTION,
    JOB_OBJECT_LIMIT_JOB_MEMORY, JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE, JOB_OBJECT_LIMIT_SILENT_BREAKAWAY_OK,
    JOBOBJECT_BASIC_ACCOUNTING_INFORMATION, JOBOBJECT_CPU_RATE_CONTROL_INFORMATION,
    JOBOBJECT_EXTENDED_LIMIT_INFORMATION, JOBOBJECTINFOCLASS, JobObjectBasicAccountingInformation,
    JobObjectBasicProcessIdList, JobObjectCpuRateControlInformation, JobObjectExtendedLimitInformation,
    QueryInformationJobObject, SetInformationJobObject, TerminateJobObject,
};
use windows_sys::Win32::System::Threading::{
    GetCurrentProcess, OpenProcess, PROCESS_QUERY_INFORMATION, PROCESS_SUSPEND_RESUME,
};

/// The exit code of a process that the node has ended. No error of the system has the third highest bit.
pub(super) const KILLED: u32 = 0xE000_0009;
/// Most processes that are listed.
const LISTED_MAX: usize = 1_024;

// Windows has had both since XP, and no documented call that acts on all threads of a process.
#[link(name = "ntdll", kind = "raw-dylib")]
unsafe extern "system" {
    fn NtSuspendProcess(process: HANDLE) -> i32;
    fn NtResumeProcess(process: HANDLE) -> i32;
}

/// `JOBOBJECT_BASIC_PROCESS_ID_LIST`, with room for its list.
#[repr(C)]
struct ProcessIdList {
    assigned: u32,
    listed: u32,
    ids: [usize; LISTED_MAX],
}

#[derive(Debug)]
pub(super) struct JobObject {
    handle: OwnedHandle,
    /// By process id. Windows counts suspensions, so each process gets one.
    suspended: Mutex<BTreeMap<u32, OwnedHandle>>,
}

/// Runs `spawn` so that its child ends with this process, even before a task's job has [adopted](JobObject::adopt) it.
/// Children that start at other times, such as a browser, stay independent.
pub(super) fn ending_with_node<T>(spawn: impl FnOnce() -> T) -> T {
    static OWN_JOB: LazyLock<io::Result<Mutex<JobObject>>> = LazyLock::new(|| {
        let job = JobObject::new(None, u64::MAX)?;
        // SAFETY: both handles are valid.
        check(unsafe { AssignProcessToJobObject(job.handle.as_raw_handle(), GetCurrentProcess()) })?;
        Ok(Mutex::new(job))
    });
    let Ok(job) = OWN_JOB.as_ref().map(locked) else { return spawn() };
    let set_flags = |flags| {
        let mut limits = JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
        limits.BasicLimitInformation.LimitFlags = JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | flags;
        _ = job.set(JobObjectExtendedLimitInformation, &limits);
    };

    set_flags(0);
    let child = spawn();
    set_flags(JOB_OBJECT_LIMIT_SILENT_BREAKAWAY_OK);
    child
}

impl JobObject {
    /// A job whose processes together may commit so much memory.
    pub(super) fn new(memory_bytes: Option<u64>, processes_max: u64) -> io::Result<Self> {
        // SAFETY: the call returns a new handle, which children do not inherit.
        let job = Self { handle: unsafe { owned(CreateJobObjectW(null(), null())) }?, suspended: Mutex::default() };
        let mut limits = JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
        let basic = &mut limits.BasicLimitInformation;
        // Without the second flag, a program that has crashed waits for a click on a dialog.
        basic.LimitFlags = JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
            | JOB_OBJECT_LIMIT_DIE_ON_UNHANDLED_EXCEPTION
            | JOB_OBJECT_LIMIT_ACTIVE_PROCESS
            | memory_bytes.map_or(0, |_| JOB_OBJECT_LIMIT_JOB_MEMORY);
        basic.ActiveProcessLimit = processes_max.try_into().unwrap_or(u32::MAX);
        limits.JobMemoryLimit = memory_bytes.map_or(0, |bytes| bytes.try_into().unwrap_or(usize::MAX));
        job.set(JobObjectExtendedLimitInformation, &limits).map(|()| job)
    }

    /// Limits CPU time, in percent of one core.
    pub(super) fn limit_cpu(&self, percent: f64) -> io::Result<()> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        let mut rate = JOBOBJECT_CPU_RATE_CONTROL_INFORMATION {
            ControlFlags: JOB_OBJECT_CPU_RATE_CONTROL_ENABLE | JOB_OBJECT_CPU_RATE_CONTROL_HARD_CAP,
            ..Default::default()
        };
        // Hundredths of a percent of all cores.
        rate.Anonymous.CpuRate = (percent * 100.0 / cores).clamp(1.0, 10_000.0) as u32;
        self.set(JobObjectCpuRateControlInformation, &rate)
    }

    fn set<T>(&self, class: JOBOBJECTINFOCLASS, value: &T) -> io::Result<()> {
        let job = self.handle.as_raw_handle();
        let value = std::ptr::from_ref(value).cast();
        // SAFETY: the call reads no more than the value has.
        check(unsafe { SetInformationJobObject(job, class, value, size_of::<T>() as u32) })
    }

    /// Reads a structure that consists of numbers. It keeps its zeros if the system does not tell.
    fn get<T>(&self, class: JOBOBJECTINFOCLASS, mut value: T) -> T {
        let job = self.handle.as_raw_handle();
        let room = (&raw mut value).cast();
        // SAFETY: the call writes no more than the value holds, and all bytes are valid numbers.
        unsafe { QueryInformationJobObject(job, class, room, size_of::<T>() as u32, null_mut()) };
        value
    }

    /// Takes in a process that was created suspended, so that it has no children yet, and lets it run.
    pub(super) fn adopt(&self, process: HANDLE) -> io::Result<()> {
        // SAFETY: both calls take handles, and refuse invalid ones.
        unsafe {
            check(AssignProcessToJobObject(self.handle.as_raw_handle(), process))?;
            if NtResumeProcess(process) < 0 { Err(io::Error::other("cannot resume the new process")) } else { Ok(()) }
        }
    }

    /// Ends all processes. They are gone when [`processes`](Self::processes) is 0.
    pub(super) fn kill(&self) {
        // SAFETY: the handle is open.
        unsafe { TerminateJobObject(self.handle.as_raw_handle(), KILLED) };
    }

    fn accounts(&self) -> JOBOBJECT_BASIC_ACCOUNTING_INFORMATION {
        self.get(JobObjectBasicAccountingInformation, Default::default())
    }

    /// The number of processes that have not ended.
    pub(super) fn processes(&self) -> u32 {
        self.accounts().ActiveProcesses
    }

    /// The CPU time of all processes so far, and the memory of the largest one.
    pub(super) fn total_usage(&self) -> ResourceUsage {
        let limits = self.get(JobObjectExtendedLimitInformation, JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default());
        let accounts = self.accounts();
        let cpu_micros = u64::try_from((accounts.TotalUserTime + accounts.TotalKernelTime) / 10).ok();
        ResourceUsage { cpu_micros, memory_bytes_max: Some(limits.PeakProcessMemoryUsed as u64) }
    }

    /// Opens the processes that have not ended.
    fn members(&self, access: u32) -> Vec<(u32, OwnedHandle)> {
        let list = self.get(JobObjectBasicProcessIdList, ProcessIdList { assigned: 0, listed: 0, ids: [0; _] });
        let open = |id: &usize| {
            let id = u32::try_from(*id).ok()?;
            let mut is_member = 0;
            // SAFETY: the first call returns a new handle, and the second one stores a number.
            unsafe {
                let process = owned(OpenProcess(access | PROCESS_QUERY_INFORMATION, 0, id)).ok()?;
                // Another process may have got the id since.
                IsProcessInJob(process.as_raw_handle(), self.handle.as_raw_handle(), &raw mut is_member);
                (is_member != 0).then_some((id, process))
            }
        };
        list.ids.iter().take(list.listed as usize).filter_map(open).collect()
    }

    /// Measures the processes; `None` if none is left.
    pub(super) fn usage(&self) -> Option<TreeUsage> {
        let private = |(_, process): &(u32, OwnedHandle)| memory_of(process.as_raw_handle()).PagefileUsage as u64;
        let members = self.members(0);
        let cpu_micros = self.total_usage().cpu_micros.unwrap_or(0);
        let memory_bytes = members.iter().map(private).sum();
        (!members.is_empty()).then_some(TreeUsage { processes: members.len() as u32, cpu_micros, memory_bytes })
    }

    /// Suspends all processes, or lets them go on. Returns whether that worked.
    pub(super) fn suspend(&self, suspend: bool) -> bool {
        /// A process may start another one before it stops; the next round finds that one.
        const ROUNDS_MAX: usize = 20;
        let mut suspended = locked(&self.suspended);
        if !suspend {
            // SAFETY: the handles are open. The call fails only for a process that has ended.
            suspended.values().for_each(|process| _ = unsafe { NtResumeProcess(process.as_raw_handle()) });
            suspended.clear();
            return true;
        }

        (0..ROUNDS_MAX).any(|_| {
            let mut new = self.members(PROCESS_SUSPEND_RESUME);
            new.retain(|(id, _)| !suspended.contains_key(id));
            let is_done = new.is_empty();
            // SAFETY: the handles are open.
            suspended.extend(new.into_iter().filter(|(_, it)| unsafe { NtSuspendProcess(it.as_raw_handle()) } >= 0));
            is_done
        })
    }
}
