import CoreTypes
import Engine
import FluentSyntax
import ServingCore
import Testing

@Suite struct CircuitBreakerTests {
    private var breaker: CircuitBreaker

    init() {
        var settings = BreakerSettings(name: "api")
        (settings.failureThreshold, settings.successThreshold) = (2, 2)
        (settings.timeoutMilliseconds, settings.halfOpenMilliseconds) = (10, 100)
        self.breaker = CircuitBreaker(settings)
    }

    private mutating func call(at now: Int64, failure: String?) throws {
        _ = self.breaker.release(try self.breaker.acquire(at: now), failure: failure, at: now)
    }

    private mutating func open() throws { for _ in 0..<2 { try self.call(at: 0, failure: "no") } }

    private mutating func rejection(at now: Int64) -> Int64? {
        do { _ = try self.breaker.acquire(at: now) } catch { return error.retryAfterMilliseconds }
        return nil
    }

    @Test mutating func `an open circuit is kept in preference to closed ones`() throws {
        var breakers = ["a": self.breaker, "z": self.breaker]
        try self.open()
        breakers["m"] = self.breaker

        #expect(Array(CircuitBreaker.worthKeeping(breakers, count: 1).keys) == ["m"])
    }

    @Test mutating func `a success resets the consecutive failures`() throws {
        for failure in ["no", nil, "no"] { try self.call(at: 0, failure: failure) }

        #expect(self.breaker.state(at: 0) == .closed)
    }

    @Test mutating func `an open circuit reports the time until its next trial`() throws {
        try self.open()

        #expect(self.rejection(at: 30) == 70)
    }

    @Test mutating func `a half-open circuit admits one trial at a time`() throws {
        try self.open()

        #expect(self.rejection(at: 100) == nil)
        #expect(self.rejection(at: 101) == 9)
    }

    @Test mutating func `a failed trial opens the circuit for a whole period`() throws {
        try self.open()
        try self.call(at: 100, failure: nil)
        try self.call(at: 150, failure: "no")

        #expect(self.rejection(at: 150) == 100)
    }

    @Test mutating func `a trial that never reports does not keep the circuit half-open`() throws {
        try self.open()
        _ = try self.breaker.acquire(at: 100)

        #expect(self.breaker.state(at: 110) == .open)
        #expect(self.rejection(at: 210) == nil)
    }

    @Test mutating func `a call from before the circuit opened does not close it`() throws {
        let old = try self.breaker.acquire(at: 0)
        try self.open()
        _ = self.breaker.release(old, failure: nil, at: 1)

        #expect(self.breaker.state(at: 1) == .open)
    }

    @Test mutating func `a late success is a failure`() throws {
        let permit = try self.breaker.acquire(at: 0)

        #expect(self.breaker.release(permit, failure: nil, at: 10) == false)
        #expect(self.breaker.failureCount == 1)
    }

    @Test(arguments: UInt64(0)..<20)
    mutating func `after any history, trials never overlap and successes close the circuit`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var (now, held, trial): (Int64, [BreakerPermit], BreakerPermit?) = (0, [], nil)
        for _ in 0..<2_000 {
            now += Int64.random(in: 0...8, using: &random)
            let state = self.breaker.state(at: now)
            if !held.isEmpty, Bool.random(using: &random) {
                let permit = held.remove(at: Int.random(in: held.indices, using: &random))
                if permit == trial { trial = nil }
                _ = self.breaker.release(permit, failure: Bool.random(using: &random) ? "no" : nil, at: now)
            } else if let permit = try? self.breaker.acquire(at: now) {
                let isTrialRunning = trial.map { $0.deadline > now } ?? false
                try #require(state != .open && !isTrialRunning)
                if state == .halfOpen { trial = permit }
                held.append(permit)
            } else {
                try #require(state != .closed)
            }
        }

        for _ in 0..<2 { try self.call(at: now + 200, failure: nil) }

        #expect(self.breaker.state(at: now + 200) == .closed)
    }
}
