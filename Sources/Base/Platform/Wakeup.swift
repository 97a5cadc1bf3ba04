internal import Glibc

/// An event that wakes one thread, whether the thread is already waiting or is about to wait.
///
/// If no thread is waiting, the signal stays pending and the next ``wait()`` returns immediately. Several signals are
/// coalesced into one.
///
/// Isolation: any thread may signal, and one thread waits.
@safe
package final class Wakeup: Sendable {
    // SAFETY: both are initialised before the object is shared, used through pthread calls only, and destroyed last.
    private nonisolated(unsafe) let mutex: UnsafeMutablePointer<pthread_mutex_t>
    private nonisolated(unsafe) let condition: UnsafeMutablePointer<pthread_cond_t>
    private nonisolated(unsafe) let isSignalled: UnsafeMutablePointer<Bool>
    private let simulated = OperatingSystem.simulated?.makeSignal()

    package init() {
        unsafe self.mutex = .allocate(capacity: 1)
        unsafe self.condition = .allocate(capacity: 1)
        unsafe self.isSignalled = .allocate(capacity: 1)
        unsafe self.mutex.initialize(to: pthread_mutex_t())
        unsafe self.condition.initialize(to: pthread_cond_t())
        unsafe self.isSignalled.initialize(to: false)
        unsafe pthread_mutex_init(self.mutex, nil)
        var attributes = pthread_condattr_t()
        unsafe pthread_condattr_init(&attributes)
        unsafe pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        unsafe pthread_cond_init(self.condition, &attributes)
        unsafe pthread_condattr_destroy(&attributes)
    }

    deinit {
        unsafe pthread_cond_destroy(self.condition)
        unsafe pthread_mutex_destroy(self.mutex)
        unsafe self.mutex.deallocate()
        unsafe self.condition.deallocate()
        unsafe self.isSignalled.deallocate()
    }

    package func signal() {
        if let simulated { return simulated.signal() }
        unsafe pthread_mutex_lock(self.mutex)
        unsafe self.isSignalled.pointee = true
        unsafe pthread_mutex_unlock(self.mutex)
        // Signal after unlocking, or the woken thread would immediately block on the mutex.
        unsafe pthread_cond_signal(self.condition)
    }

    /// Waits for a signal, unless one has arrived since the last wait returned.
    package func wait() {
        if let simulated { return simulated.wait(milliseconds: nil) }
        unsafe pthread_mutex_lock(self.mutex)
        while unsafe !self.isSignalled.pointee { unsafe pthread_cond_wait(self.condition, self.mutex) }
        unsafe self.isSignalled.pointee = false
        unsafe pthread_mutex_unlock(self.mutex)
    }

    /// Waits for a signal or until the timeout expires, unless a signal has arrived since the last wait returned.
    package func wait(milliseconds: Int64) {
        if let simulated { return simulated.wait(milliseconds: milliseconds) }
        var deadline = timespec()
        unsafe clock_gettime(CLOCK_MONOTONIC, &deadline)
        let nanoseconds = Int64(deadline.tv_nsec) + milliseconds % 1_000 * 1_000_000
        deadline.tv_sec += Int(milliseconds / 1_000 + nanoseconds / 1_000_000_000)
        deadline.tv_nsec = Int(nanoseconds % 1_000_000_000)
        unsafe pthread_mutex_lock(self.mutex)
        while unsafe !self.isSignalled.pointee {
            guard unsafe pthread_cond_timedwait(self.condition, self.mutex, &deadline) == 0 else { break }
        }
        unsafe self.isSignalled.pointee = false
        unsafe pthread_mutex_unlock(self.mutex)
    }
}
