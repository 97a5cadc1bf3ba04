// Compiles LLVM IR with the system's libLLVM, which is loaded at run time. One thread at a time may call these functions.
#pragma once
#include <stdbool.h>
#include <stdint.h>

// Loads the given major version, and returns whether it is usable. After a success, it must not be called again.
bool weir_llvm_load(int version);

// Compiles a module, and returns the address of its function `loop`, or 0 after a failure. The code is never freed.
uintptr_t weir_llvm_compile(const char *text);
