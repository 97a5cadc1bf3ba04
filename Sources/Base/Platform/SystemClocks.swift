internal import Environment
private import Glibc
internal import SimulationSwitch

/// The operating system's monotonic clock.
package struct SystemMonotonicClock: MonotonicClock {
    package init() {}

    package var now: Duration {
        let time = readClock(CLOCK_MONOTONIC)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }

    /// The current time in milliseconds, for callers that read it thousands of times per second.
    package var milliseconds: Int64 { self.nanoseconds / 1_000_000 }

    package var nanoseconds: Int64 {
        let time = readClock(CLOCK_MONOTONIC)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}

extension ContinuousClock.Instant {
    private static let origin = ContinuousClock.now

    /// The current instant, which unlike `now` follows a simulation's time.
    package static var current: Self {
        OperatingSystem.simulated.map { self.origin + .nanoseconds($0.monotonicNanoseconds) } ?? .now
    }
}

/// A clock that measures the user and system CPU time of the current thread.
package struct ThreadProcessorClock: MonotonicClock {
    package init() {}

    package var now: Duration {
        let time = readClock(CLOCK_THREAD_CPUTIME_ID)
        return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
    }
}

/// The operating system's wall clock, or the ``ClusterClock`` in a worker whose machine is behind it.
package struct SystemWallClock: WallClock {
    package init() {}

    package var millisecondsSince1970: Int64 {
        if let fixed = FixedEnvironment.milliseconds { return fixed }
        let time = readClock(CLOCK_REALTIME)
        return ClusterClock.corrected(Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000, to: .agreed)
    }
}

/// The operating system's random number generator.
package struct SystemEntropy: Entropy {
    package init() {}

    package func next() -> UInt64 {
        if let system = OperatingSystem.simulated { return system.nextEntropy() }
        var system = SystemRandomNumberGenerator()
        return system.next()
    }
}

private func readClock(_ clock: clockid_t) -> timespec {
    if let system = OperatingSystem.simulated {
        let time =
            clock == CLOCK_REALTIME
            ? system.wallNanoseconds : clock == CLOCK_MONOTONIC ? system.monotonicNanoseconds : 0
        return timespec(tv_sec: Int(time / 1_000_000_000), tv_nsec: Int(time % 1_000_000_000))
    }
    var time = timespec()
    unsafe clock_gettime(clock, &time)
    return time
}
