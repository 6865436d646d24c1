# Together, the names are longer than one argument may be.
PARTS = [f"parts/{'long' * 50}{number}" for number in range(700)]

rule all:
    input: "sums", "total"

rule scatter:
    output: PARTS
    shell: "n=0; for part in {output}; do n=$((n + 1)); printf \"%$((n > 60 ? 1 : 270000))s\" $n >$part; done"

rule sums:
    input: PARTS
    output: "sums"
    shell: "cksum {input} >{output}"

checkpoint split:
    input: "in/plain.txt"
    output: directory("pieces")
    shell: "mkdir {output}; split -b 2 {input} {output}/"

rule double:
    input: "pieces/{piece}"
    output: "doubled/{piece}"
    shell: "cat {input} {input} >{output}"

def doubled(wildcards):
    pieces = glob_wildcards(checkpoints.split.get().output[0] + "/{piece,[a-z]+}").piece
    return expand("doubled/{piece}", piece=sorted(pieces))

rule total:
    input: doubled
    output: "total"
    shell: "cat {input} >{output}"
