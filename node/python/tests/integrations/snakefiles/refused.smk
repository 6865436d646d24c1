rule harmless:
    output: "harmless.out"
    shell: "touch {output}"

rule absolute:
    input: "/etc/passwd"
    shell: "true"

rule above:
    output: "../above"
    shell: "true"

rule piped_writer:
    output: pipe("fifo")
    shell: "true"

rule piped:
    input: "fifo"
    output: "piped.out"
    shell: "true"

rule wrapped:
    output: "wrapped.out"
    wrapper: "file:wrapper"

rule introspects:
    run:
        print(workflow.basedir)

rule channel:
    conda: "bio.yaml"
    shell: "true"

rule graphics:
    resources: gpu=1
    shell: "true"

checkpoint decides:
    output: "decided"
    shell: "touch {output}"

rule behind:
    input: "/etc/passwd"
    output: "behind.out"
    shell: "true"

rule late:
    input: lambda wildcards: checkpoints.decides.get() and "behind.out"
