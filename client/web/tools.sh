# For `build` and `check`: goes to this folder, and installs their tools. The caller says what `skip REASON` does.
cd "$(dirname "${BASH_SOURCE[0]}")"
root="$(cd ../.. && pwd -P)"
CARGO_TARGET_DIR="$(cd "$root" && realpath -m "${CARGO_TARGET_DIR:-target}")/web"
export CARGO_TARGET_DIR
export PATH="$PWD/node_modules/.bin:$PATH"
target=wasm32-unknown-unknown

command -v npm >/dev/null || skip "Node.js and npm are not installed (apt-get install npm)"
[ -d "$(rustc --print sysroot)/lib/rustlib/$target" ] || rustup target add $target || skip "rustup cannot add the target $target"
if ! cmp -s package-lock.json node_modules/.installed; then
  npm ci --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error >&2 || skip "npm cannot install the tools"
  cp package-lock.json node_modules/.installed
fi

export RUSTC_WRAPPER="$PWD/wasm/rustc"
wasm=(--manifest-path wasm/Cargo.toml --locked --release --target "$target")
