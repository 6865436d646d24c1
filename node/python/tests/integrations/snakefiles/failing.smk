rule all:
    input: "exits", "strict", "lacks", "forgets", "empty", "journal", "retried"

rule exits:
    output: "exits"
    log: "logs/exits"
    shell: "echo half >{output}; echo why >{log}; exit 3"

rule strict:
    output: "strict"
    shell: "false | cat >{output}"

rule lacks:
    output: "lacks"
    shell: "no-such-program >{output} 2>/dev/null"

rule forgets:
    output: "forgets", "other"
    shell: "touch other"

rule empty:
    output: ensure("empty", non_empty=True)
    shell: "touch {output}"

rule restored:
    input: "retried"
    output: update("journal")
    shell: "echo half >>{output}; false"

rule retried:
    output: "retried"
    retries: 1
    resources: attempt=lambda wildcards, attempt: attempt
    shell: "[ {resources.attempt} = 2 ]; touch {output}"
