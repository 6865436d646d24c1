from own import shout

NAMES = sorted(glob_wildcards("in/{name}.txt").name)
SHEET = open("sheet.csv").read().strip()

class Suffix:
    text = config["word"]

def decorated(text):
    return shout(text) + Suffix().text

rule all:
    input: "gathered", "marked", "copied", "measured", "queried"

rule first:
    input: expand("in/{name}.txt", name=NAMES)
    output: temp("first")
    shell: "cat {input:q} >{output}"

rule gather:
    input: text="first"
    output: "gathered"
    params: file=lambda wildcards, input: input.text
    run:
        with open(output[0], "w") as file:
            print(NAMES, decorated(open(params.file).read()), threads, os.path.isdir(resources.tmpdir), file=file)
        shell("echo {SHEET} {input.text} >>{output}")

rule marked:
    output: "marked"
    params: names=NAMES
    script: "scripts/mark.py"

rule copied:
    input: "in/plain.txt"
    output: "copied"
    script: "scripts/copy.sh"

rule measured:
    output: "measured"
    benchmark: repeat("times/measured.bench", 2)
    shell: "echo {SHEET} >>{output}"

rule queried:
    output: "queried"
    conda: "jq.yaml"
    shell: "jq -n 6*7 >{output}"

rule raises:
    output: "raises"
    run:
        1 / 0
