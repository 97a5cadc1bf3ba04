#include "CLLVM.h"
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

#if defined(__aarch64__)
#define ARCHITECTURE "AArch64"
#else
#define ARCHITECTURE "X86"
#endif

// The part of the C API that Weir uses, which is the same in versions 15 to 19.
#define FUNCTIONS(F) \
    F(void *, OrcCreateLLJIT, (void **, void *)) \
    F(void *, OrcLLJITGetMainJITDylib, (void *)) \
    F(const char *, OrcLLJITGetDataLayoutStr, (void *)) \
    F(void *, OrcLLJITAddLLVMIRModule, (void *, void *, void *)) \
    F(void *, OrcLLJITLookup, (void *, uint64_t *, const char *)) \
    F(void *, OrcCreateNewThreadSafeContext, (void)) \
    F(void *, OrcThreadSafeContextGetContext, (void *)) \
    F(void, OrcDisposeThreadSafeContext, (void *)) \
    F(void *, OrcCreateNewThreadSafeModule, (void *, void *)) \
    F(void *, CreateMemoryBufferWithMemoryRangeCopy, (const char *, size_t, const char *)) \
    F(int, ParseIRInContext, (void *, void *, void **, char **)) \
    F(int, VerifyModule, (void *, int, char **)) \
    F(void, SetDataLayout, (void *, const char *)) \
    F(void *, GetNamedFunction, (void *, const char *)) \
    F(void, SetValueName2, (void *, const char *, size_t)) \
    F(void *, CreatePassBuilderOptions, (void)) \
    F(void *, RunPasses, (void *, const char *, void *, void *)) \
    F(void, ConsumeError, (void *))

#define DECLARE(result, name, parameters) result(*name) parameters;
static struct {
    FUNCTIONS(DECLARE)
} llvm;
static void *jit, *pass_options;
static unsigned module_count;

// These passes remove the repeated loads of registers and tests of tags.
static const char passes[] = "function(early-cse<memssa>,simplifycfg,gvn,jump-threading,early-cse<memssa>,simplifycfg)";
enum { verifier_returns_status = 2 };

static bool failed(void *error) {
    if (error) llvm.ConsumeError(error);
    return error != NULL;
}

bool weir_llvm_load(int version) {
    char name[64];
    snprintf(name, sizeof name, version < 18 ? "libLLVM-%d.so.1" : "libLLVM.so.%d.1", version);
    void *library = dlopen(name, RTLD_LAZY | RTLD_LOCAL);
    // conda-forge's builds before version 18 have this name.
    snprintf(name, sizeof name, "libLLVM-%d.so", version);
    if (!library) library = dlopen(name, RTLD_LAZY | RTLD_LOCAL);
    if (!library) return false;
#define FIND(result, name, parameters) \
    if (!(llvm.name = (__typeof__(llvm.name))dlsym(library, "LLVM" #name))) return false;
    FUNCTIONS(FIND)
    const char *parts[] = {"TargetInfo", "Target", "TargetMC", "AsmPrinter"};
    for (size_t index = 0; index < sizeof parts / sizeof *parts; index++) {
        snprintf(name, sizeof name, "LLVMInitialize" ARCHITECTURE "%s", parts[index]);
        void (*initialise)(void) = (void (*)(void))dlsym(library, name);
        if (!initialise) return false;
        initialise();
    }
    pass_options = llvm.CreatePassBuilderOptions();
    return !failed(llvm.OrcCreateLLJIT(&jit, NULL));
}

static uintptr_t compile(const char *text, void *context) {
    void *module, *buffer = llvm.CreateMemoryBufferWithMemoryRangeCopy(text, strlen(text), "loop");
    if (llvm.ParseIRInContext(llvm.OrcThreadSafeContextGetContext(context), buffer, &module, NULL)) return 0;
    void *function = llvm.GetNamedFunction(module, "loop");
    if (!function || llvm.VerifyModule(module, verifier_returns_status, NULL)) return 0;
    char name[32];
    snprintf(name, sizeof name, "loop%u", module_count++);
    llvm.SetValueName2(function, name, strlen(name));
    llvm.SetDataLayout(module, llvm.OrcLLJITGetDataLayoutStr(jit));
    if (failed(llvm.RunPasses(module, passes, NULL, pass_options))) return 0;
    void *shared = llvm.OrcCreateNewThreadSafeModule(module, context);
    if (failed(llvm.OrcLLJITAddLLVMIRModule(jit, llvm.OrcLLJITGetMainJITDylib(jit), shared))) return 0;
    uint64_t address;
    return failed(llvm.OrcLLJITLookup(jit, &address, name)) ? 0 : address;
}

uintptr_t weir_llvm_compile(const char *text) {
    // The context frees the module if the compilation fails.
    void *context = llvm.OrcCreateNewThreadSafeContext();
    uintptr_t address = compile(text, context);
    llvm.OrcDisposeThreadSafeContext(context);
    return address;
}
