//! The jobs of the benchmark `local`. Each runs for a second or two on one core, and has a small folder, so that its
//! software makes most of the traffic.

use super::TimedRun;
use crate::BenchResult;
use crate::host::Host;

const MAKEFILE: &str = "\
CFLAGS = -O2
out/app: $(patsubst %.c,out/%.o,$(wildcard *.c))
\tgcc -o $@ $^ -lm
out/%.o: %.c
\tmkdir -p out && gcc $(CFLAGS) -c -o $@ $<
";
const C_HEADERS: &str = "#include <math.h>\n#include <stdio.h>\n#include <stdlib.h>\n#include <string.h>\n";
/// `NAME` is replaced by a name, and `FACTOR` by a number.
const C_FUNCTION: &str = r#"
double NAME(const char *text, int count) {
    double *values = calloc(count, sizeof *values), sum = 0;
    for (int i = 0; i < count; i++)
        for (size_t j = 0; j < strlen(text); j++) values[i] += sin(text[j] * FACTOR + i) / sqrt(j + 1);
    for (int i = 0; i < count; i++) sum += values[i] > 0 ? log(values[i]) : fprintf(stderr, "%d\n", i);
    free(values);
    return sum;
}
"#;
const FUNCTIONS_PER_FILE: u32 = 10;

const NUMPY_SCRIPT: &str = "\
import os
import numpy as np
random = np.random.default_rng(1)
peaks = [np.sort(np.abs(np.fft.rfft(random.normal(size=1 << 19))))[-1] for _ in range(32)]
os.mkdir('out')
np.savetxt('out/peaks.txt', np.polyfit(range(32), peaks, 2), '%.3f')
";

const MAKE_CLIP: &str = "ffmpeg -v error -f lavfi -i testsrc=s=1280x720:d=4 -c:v libx264 -crf 30 clip.mp4";
const ENCODE: &str = "ffmpeg -nostdin -v error -i clip.mp4 -threads 1 -c:v libx264 -preset slow -crf 30 out.mkv";

/// Sums the sizes of the files in the trace, apart from those of the job, of the kernel and of `/tmp`.
const SUM_OF_TRACED_FILES: &str = r#"sed -n 's/.* = [0-9]*<\(\/.*\)>$/\1/p; s/.*execve("\([^"]*\)".*/\1/p' ~/trace |
    xargs -d '\n' realpath -m | sort -u | grep -Ev '^/(home|tmp|proc|sys|dev)/' |
    while read -r file; do [ ! -f "$file" ] || stat -c %s "$file"; done | awk '{ sum += $1 } END { print sum }'"#;

/// A command with its folder, `job`. The names of its results begin with `out`.
pub(super) struct LocalJob {
    pub(super) name: &'static str,
    line: &'static str,
    /// The names and texts of the folder's files.
    files: Vec<(String, String)>,
    /// The shell line that makes further files.
    setup: &'static str,
    /// The shell line that succeeds if the results are there.
    check: &'static str,
    /// Patterns for the programs that a worker lacks.
    programs: &'static [&'static str],
    /// The Debian packages that the command needs.
    pub(super) packages: &'static [&'static str],
}

impl LocalJob {
    pub(super) fn c_build(sources: u32) -> Self {
        let mut files = vec![("Makefile".to_owned(), MAKEFILE.to_owned())];
        for source in 0..sources {
            let mut text = C_HEADERS.to_owned();
            for function in 0..FUNCTIONS_PER_FILE {
                let named = C_FUNCTION.replace("NAME", &format!("score_{source}_{function}"));
                text += &named.replace("FACTOR", &(function + 2).to_string());
            }
            if source == 0 {
                text += "int main(void) { return 0; }\n";
            }
            files.push((format!("part{source}.c"), text));
        }

        Self {
            name: "c",
            line: "make -s",
            files,
            setup: "true",
            check: "out/app",
            programs: &["make", "*gcc*", "cc", "as", "ld"],
            packages: &["make", "gcc"],
        }
    }

    pub(super) fn numpy() -> Self {
        Self {
            name: "numpy",
            line: "python3 peaks.py",
            files: vec![("peaks.py".to_owned(), NUMPY_SCRIPT.to_owned())],
            setup: "true",
            check: "test -s out/peaks.txt",
            programs: &["python*"],
            packages: &["python3-numpy"],
        }
    }

    pub(super) fn ffmpeg() -> Self {
        Self {
            name: "ffmpeg",
            line: ENCODE,
            files: Vec::new(),
            setup: MAKE_CLIP,
            check: "test -s out.mkv",
            programs: &["ffmpeg"],
            packages: &["ffmpeg"],
        }
    }

    pub(super) fn hide_programs(&self, worker: &Host) {
        for program in self.programs {
            worker.hide(program);
        }
    }

    pub(super) fn prepare(&self, laptop: &Host) {
        laptop.run("mkdir job");
        for (name, text) in &self.files {
            laptop.write(&format!("job/{name}"), text);
        }
        laptop.run(&format!("cd job && {}", self.setup));
    }

    /// Runs the command after the words `prefix`, and then checks and removes its results.
    pub(super) fn time(&self, laptop: &Host, prefix: &str) -> TimedRun {
        let run = TimedRun::of(laptop, &format!("cd job && {prefix} {}", self.line));
        laptop.run(&format!("cd job && {} && rm -r out*", self.check));
        run
    }

    /// The size of the files that the command opens or executes, according to `strace`.
    pub(super) fn read_bytes(&self, laptop: &Host) -> BenchResult<u64> {
        self.time(laptop, "strace -f -qq -z -y -e trace=openat,execve -o ~/trace");
        Ok(laptop.run(SUM_OF_TRACED_FILES).parse()?)
    }
}
