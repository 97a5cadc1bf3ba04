internal import CLLVM
package import Engine
internal import Locks
internal import Platform

/// The process's compiler of hot loops, which loads LLVM on its first use (decision 0194).
///
/// Isolation: any thread.
package enum NativeCompiler {
    private struct Modules {
        var statuses: [String: NativeCodeSource.Status] = [:]
        var byteCount: Int = 0
        var isCompiling: Bool = false
    }

    private static let modules = Mutex(Modules())

    /// Whether LLVM is usable, or nil before its first use.
    ///
    /// The lock also serialises the calls of the library.
    private static let library = Mutex<Bool?>(nil)
    private static let versions: ClosedRange<Int32> = 15...19

    /// The total size of the modules after which no more are compiled, because their code is never freed.
    private static let moduleBytesLimit: Int = 16 << 20

    /// The smallest memory limit of a record at which a job can also afford the library.
    private static let recordBytesMinimum: Int = 32 << 20

    /// The number of iterations of a short loop that take about as long as a compilation, or nil if native code is disabled.
    private static let threshold: Int32? = {
        let text: String? = ProcessEnvironment.value("WEIR_NATIVE_THRESHOLD")
        return text == "off" ? nil : text.flatMap { UInt($0) }.map { Int32(clamping: $0) } ?? 500_000
    }()

    /// Returns the compiler for the functions of a job, or nil if they must be interpreted.
    package static func source(recordBytes: Int) -> NativeCodeSource? {
        guard let threshold = self.threshold, threshold == 0 || recordBytes >= self.recordBytesMinimum,
            OperatingSystem.simulated == nil
        else { return nil }
        return NativeCodeSource(threshold: threshold) { self.status(of: $0, waits: threshold == 0) }
    }

    /// The reason why this process interprets all loops, or nil if it can compile them.
    package static var problem: String? {
        guard self.threshold != nil else { return "WEIR_NATIVE_THRESHOLD is off" }
        return self.library.withLock { self.load(&$0) }
            ? nil : "LLVM 15 to 19 is not installed; on Debian, install libllvm19"
    }

    /// Compiles a module on the calling thread.
    package static func compile(_ module: String) -> NativeCodeSource.Status {
        let address: UInt = self.library.withLock { unsafe self.load(&$0) ? weir_llvm_compile(module) : 0 }
        return address == 0 ? .unavailable : .compiled(address: address)
    }

    private static func load(_ isLoaded: inout Bool?) -> Bool {
        let wanted: String? = ProcessEnvironment.value("WEIR_LLVM_VERSION")
        isLoaded =
            isLoaded ?? self.versions.reversed().contains { (wanted == nil || wanted == "\($0)") && weir_llvm_load($0) }
        return isLoaded == true
    }

    private static func status(of module: String, waits: Bool) -> NativeCodeSource.Status {
        let known: NativeCodeSource.Status? = self.modules.withLock { modules in
            if let status = modules.statuses[module] { return status }
            guard modules.byteCount + module.utf8.count <= self.moduleBytesLimit else { return .unavailable }
            // No queue is needed, because a loop that stays hot asks again.
            return exchange(&modules.isCompiling, with: true) && !waits ? .pending : nil
        }
        if let known { return known }
        if waits { return self.finish(module, self.compile(module)) }
        do {
            try DetachedThread.start(name: "weir-llvm") { _ = self.finish(module, self.compile(module)) }
            return .pending
        } catch { return self.finish(module, .unavailable) }
    }

    private static func finish(_ module: String, _ status: NativeCodeSource.Status) -> NativeCodeSource.Status {
        self.modules.withLock { modules in
            (modules.statuses[module], modules.isCompiling) = (status, false)
            modules.byteCount += module.utf8.count
        }
        return status
    }
}
