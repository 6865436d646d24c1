# The photos, and the check of their small copies, are those of the recipe for `map`.
photos() { bash -euxo pipefail -c ". \"\$0\"; $1" "$REPOSITORY/tests/lan/cookbook/recipe-photos.sh"; }

inputs() {
    photos inputs
    export PYTHONUSERBASE=$PWD/../.local
    /usr/bin/python3 -m pip install -q --user --break-system-packages snakemake==9.27.2 cloudpickle==3.1.3
    cp -r "$REPOSITORY"/node/python/{rc_node,snakemake_executor_plugin_rc_node} "$(/usr/bin/python3 -m site --user-site)"
}

check() {
    photos check
    mkdir -p local/bin
    ln -s "$(command -v convert)" local/bin/magick
    cp -r Snakefile photos local
    PYTHONUSERBASE=$PWD/../.local PATH=$PWD/local/bin:$PATH /usr/bin/python3 -m snakemake -s local/Snakefile -d local -c 2
    diff <(ls small) <(ls local/small)
    cmp index.html local/index.html
}
