internal import Locks
package import PythonProtocol
internal import SimulationSwitch

/// The idle processes of one set of files, which end when nothing refers to their pool any more.
///
/// Isolation: any thread. A thread takes a process for each batch, so there are at most as many as there are threads.
package final class PythonPool: Sendable {
    private struct Reference {
        weak var pool: PythonPool?
    }

    private final class Registry: Sendable {
        let pools = Mutex<[String: Reference]>([:])
    }

    private static let registry = ProcessLocal { Registry() }

    private let code: PythonCode
    private let idle = Mutex<[PythonChild]>([])

    package init(_ code: PythonCode) { self.code = code }

    /// Returns the pool that all functions with the same files use.
    static func shared(for code: PythonCode) -> PythonPool {
        self.registry.value.pools.withLock { pools in
            if let pool = pools[code.files]?.pool { return pool }
            let pool = PythonPool(code)
            pools = pools.filter { $0.value.pool != nil }
            pools[code.files] = Reference(pool: pool)
            return pool
        }
    }

    /// Lends a process, which is ended if `body` throws.
    package func withChild<Value>(
        _ body: (PythonChild) throws(PythonFailure) -> Value
    ) throws(PythonFailure) -> Value {
        var found: PythonChild? = self.idle.withLock { $0.popLast() }
        while found?.isUsable == false { found = self.idle.withLock { $0.popLast() } }
        let child: PythonChild = if let found { found } else { try SpareChild.adoptOrStart(self.code) }
        let value: Value = try body(child)
        self.idle.withLock { $0.append(child) }
        return value
    }
}
