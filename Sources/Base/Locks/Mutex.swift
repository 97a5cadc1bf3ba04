public import SimulationSwitch
@_exported public import Synchronization

/// The standard library's `Mutex`, before which a simulation may switch to another thread.
///
/// A file imports this module instead of `Synchronization`, whose other types it exports.
@usableFromInline
package struct Mutex<Value: ~Copyable>: ~Copyable, Sendable {
    @usableFromInline let base: Synchronization.Mutex<Value>

    @inlinable
    package init(_ value: consuming sending Value) { self.base = Synchronization.Mutex(value) }

    @inlinable var address: UInt { unsafe withUnsafePointer(to: self.base) { UInt(bitPattern: $0) } }

    @inlinable @inline(__always)
    package borrowing func withLock<Result: ~Copyable, Failure: Error>(
        _ body: (inout sending Value) throws(Failure) -> sending Result
    ) throws(Failure) -> sending Result {
        let lock = SimulationSwitch.isOn ? self.address : 0
        if lock != 0 { _ = acquireSimulated(lock, waits: true) }
        defer { if lock != 0 { releaseSimulated(lock) } }
        return try self.base.withLock(body)
    }

    @inlinable
    package borrowing func withLockIfAvailable<Result: ~Copyable, Failure: Error>(
        _ body: (inout sending Value) throws(Failure) -> sending Result
    ) throws(Failure) -> sending Result? {
        let lock = SimulationSwitch.isOn ? self.address : 0
        guard lock == 0 || acquireSimulated(lock, waits: false) else { return nil }
        defer { if lock != 0 { releaseSimulated(lock) } }
        return try self.base.withLockIfAvailable(body)
    }
}

@usableFromInline @inline(never)
func acquireSimulated(_ lock: UInt, waits: Bool) -> Bool {
    SimulationSwitch.simulator?.acquire(lock: lock, waits: waits) ?? true
}

@usableFromInline @inline(never)
func releaseSimulated(_ lock: UInt) { SimulationSwitch.simulator?.release(lock: lock) }
