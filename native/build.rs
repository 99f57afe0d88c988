//! Compiles the socket helper for the target, with the C compiler that `ring` needs anyway.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const SOURCE: &str = "socket_helper/main.c";
const FLAGS: &str = "-static -nostdlib -ffreestanding -fno-pie -fomit-frame-pointer -fno-stack-protector \
                     -fno-unwind-tables -fno-asynchronous-unwind-tables -s";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={SOURCE}");
    let program = Path::new(&env::var("OUT_DIR")?).join("socket-helper");
    if !["x86_64", "aarch64", "arm"].contains(&env::var("CARGO_CFG_TARGET_ARCH")?.as_str()) {
        // The source lacks the system calls of other processors; their agents say that they have no helper.
        return Ok(fs::write(program, [])?);
    }
    let mut build = cc::Build::new();
    build.pic(false).debug(false).opt_level_str("s");
    let mut compiler = build.try_get_compiler()?.to_command();
    compiler.args(FLAGS.split_whitespace()).arg(SOURCE);
    if !compiler.arg("-o").arg(program).status()?.success() {
        return Err(format!("{compiler:?} failed").into());
    }
    Ok(())
}
