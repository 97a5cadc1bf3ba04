internal import SimulationSwitch
internal import Tracing

/// The clock of spans, which follows a simulation's time.
enum SpanClock {
    /// The current time in nanoseconds since 1970.
    static var now: UInt64 { self.time(of: DefaultTracerClock.now) }

    /// Returns the time of an instant that the tracing library has read from the system's clock.
    static func time(of instant: some TracerInstant) -> UInt64 {
        SimulationSwitch.simulator.map { UInt64($0.wallNanoseconds) } ?? instant.nanosecondsSinceEpoch
    }
}
