internal import Synchronization

/// A process-wide value, of which each simulated process has its own.
@safe
package final class ProcessLocal<Value: Sendable>: Sendable {
    private let make: @Sendable () -> Value
    private let own: Value?

    // SAFETY: only a simulation uses the table, and it runs one thread at a time.
    private nonisolated(unsafe) var simulated: [Int32: Value] = [:]

    package init(_ make: @escaping @Sendable () -> Value) {
        self.make = make
        self.own = SimulationSwitch.isOn ? nil : make()
    }

    package var value: Value {
        if let own { return own }
        let process = SimulationSwitch.simulator?.processID ?? 0
        if let known = unsafe self.simulated[process] { return known }
        let made = self.make()
        unsafe self.simulated[process] = made
        return made
    }
}

/// A process-wide atomic number, which is initially zero, and of which each simulated process has its own.
package final class ProcessWord: Sendable {
    private final class Cell: Sendable {
        let word = Atomic<UInt>(0)
    }

    private let own = Atomic<UInt>(0)
    private let simulated = ProcessLocal { Cell() }

    package init() {}

    package func load() -> UInt {
        SimulationSwitch.isOn ? self.simulated.value.word.load(ordering: .relaxed) : self.own.load(ordering: .relaxed)
    }

    package func store(_ value: UInt) {
        guard SimulationSwitch.isOn else { return self.own.store(value, ordering: .relaxed) }
        self.simulated.value.word.store(value, ordering: .relaxed)
    }
}
