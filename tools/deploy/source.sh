# Builds the client-only program from a clone of the last commit. Sourced by tools/deploy-test.

# Without a C++ compiler, as docs/install.md promises. A debug build, because only the installation is tested.
git_url() {
  say "git URL: cargo install and pip install"
  local directory="$work/git-url" url="file://$root" commit name
  commit="$(git rev-parse HEAD)"
  mkdir -p "$directory/disabled"
  for name in c++ g++ clang++; do ln -s "$(type -P false)" "$directory/disabled/$name"; done
  (
    cd "$directory"
    export PATH="$directory/disabled:$PATH" CARGO_TARGET_DIR="$cache/git-url" CARGO_PROFILE_DEV_DEBUG=false
    cargo install --quiet --locked --debug --no-default-features --git "$url" --rev "$commit" --root cargo quorate-cli &&
      python3 -m venv pip && MATURIN_PEP517_ARGS='--profile dev' pip/bin/pip install --quiet "git+$url@$commit#subdirectory=cli"
  ) || fail "the installation from $url"
  for name in cargo pip; do
    [[ "$("$directory/$name/bin/quorate" --version)" == *"(${commit::10})" ]] || fail "$name installed another commit"
  done
}

# Another checkout, target directory and CARGO_HOME than those of the release.
reproducible() {
  say "reproducible: the client-only program, built in another directory"
  local clone="$work/another-directory" name
  git clone --quiet "$root" "$clone"
  ln -s "${CARGO_HOME:-$HOME/.cargo}" "$work/cargo-home"
  env -u MAKEFLAGS CARGO_HOME="$work/cargo-home" CARGO_TARGET_DIR="$clone/target" make -C "$clone" wheel >"$work/reproducible.log" 2>&1 ||
    { tail -n 30 "$work/reproducible.log"; fail "the second build"; }
  for name in "$clone"/target/package/quorate{_cli-*.whl,-client-*.tar.gz}; do
    cmp "$name" "$(dist_file "${name##*/}")" || fail "${name##*/} differs between two builds"
    echo "identical: ${name##*/}"
  done
}
