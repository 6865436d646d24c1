shell.prefix("set -eu; PREFIXED=yes; ")
NAMES = glob_wildcards("in/{name}.txt").name

envvars: "GREETING"

rule all:
    input: "out/joined", "out/copy", "out/settings", "out/flag", "out/link", "out/newer", "out/shadowed", "out/piped", "journal"

rule upper:
    input: "in/{name}.txt"
    output: temp("upper/{name}.txt")
    log: "logs/{name}.log"
    group: "text"
    shell: "tr a-z A-Z <{input:q} >{output:q}"

rule joined:
    input: expand("upper/{name}.txt", name=sorted(NAMES))
    output: ensure("out/joined", non_empty=True)
    params: first=lambda wildcards, input: len(open(input[0]).read())
    group: "text"
    shell: "cat {input:q} >{output}; echo {params.first} >>{output}; echo undeclared >{output}.index"

rule copy:
    input: "dir", "dir/a/b.txt", "linked/plain.txt", "large.txt"
    output: directory("out/copy")
    shell: "cp -r dir {output}; mkdir {output}/empty; cksum {input[2]} {input[3]} >{output}/sums"

rule settings:
    input: "tool.sh"
    output: protected("out/settings")
    threads: 1
    shell:
        """
        ./{input} >{resources.tmpdir}/$$.tool  # a comment
        cat '{resources.tmpdir}'/$$.tool - >{output} <<<"$PREFIXED $GREETING $MKL_NUM_THREADS"
        rm {resources.tmpdir}/$$.tool; echo to stdout; echo to stderr >&2
        """

rule flag:
    output: touch("out/flag")
    shell: "true"

rule link:
    input: "large.txt"
    output: "out/link"
    shell: "ln -s ../{input} {output}"

rule dated:
    input: "in/plain.txt"
    output: "out/old", "out/future"
    resources: rc_node="--only-device late"
    shell: "cp {input} out/old; touch -d 1980-01-01 out/old; touch -d 2070-01-01 out/future"

rule here:
    input: "out/old", "out/future", "/etc/passwd"
    output: "out/newer"
    localrule: True
    shell: "cat {input} >{output}"

rule shadowed:
    input: "in/plain.txt"
    output: "out/shadowed"
    shadow: "shallow"
    shell: "cp {input} scratch; cp scratch {output}"

rule writes_pipe:
    output: pipe("fifo")
    localrule: True
    shell: "echo through >{output}"

rule reads_pipe:
    input: "fifo"
    output: "out/piped"
    localrule: True
    shell: "cat {input} >{output}"

rule appends:
    input: "in/plain.txt"
    output: update("journal")
    shell: "cat {input} >>{output}"
