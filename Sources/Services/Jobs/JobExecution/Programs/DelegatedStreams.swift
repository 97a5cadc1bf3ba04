internal import Locks
internal import Platform
package import WorkerService

/// The streams that a program's top-level code has submitted on the job manager, to be run by a worker process.
///
/// The top-level code adds streams and waits for them. The worker's supervisor sends them to each new worker.
///
/// Isolation: any thread.
package final class DelegatedStreams: Sendable {
    /// A handle with which the program's top-level code waits for or cancels a stream.
    package final class Ticket: Sendable {
        package let number: UInt64
        fileprivate let outcome = AwaitedValue<ProgramResult?>()

        fileprivate init(_ number: UInt64) { self.number = number }

        /// Blocks until the stream has ended, and returns its result or nil if its worker reported none.
        package func wait() -> ProgramResult? { self.outcome.take() }
    }

    private struct State {
        /// The active streams, at most one for each stream definition in the program.
        var open: [StreamRequest] = []
        var tickets: [Ticket] = []
        var lastNumber: UInt64 = 0
        var isEvaluated = false
        var isClosed = false
    }

    private let state = Mutex(State())

    package init() {}

    // MARK: The top level

    /// Adds a stream, or attaches to a running stream of the same name from an earlier evaluation of the program's
    /// top-level code.
    ///
    /// - Returns: A ticket, or nil if this evaluation has already submitted the stream and it is still running.
    package func submit(_ name: String, optionValues: [UInt8]) -> Ticket? {
        self.state.withLock { state in
            let known = state.open.first { $0.name == name }?.number
            guard !state.tickets.contains(where: { $0.number == known }) else { return nil }
            state.lastNumber += 1
            let ticket = Ticket(known ?? state.lastNumber)
            guard !state.isClosed else {
                ticket.outcome.give(nil)
                return ticket
            }
            if known == nil {
                state.open.append(StreamRequest(number: ticket.number, name: name, optionValues: optionValues))
            }
            state.tickets.append(ticket)
            return ticket
        }
    }

    package func cancel(_ ticket: Ticket) {
        self.state.withLock { state in
            if let place = state.open.firstIndex(where: { $0.number == ticket.number }) {
                state.open[place].isCancelled = true
            }
        }
    }

    /// Records that all of the program's top-level forms have been evaluated.
    package func noteEvaluated() { self.state.withLock { $0.isEvaluated = true } }

    /// Detaches the program's top-level code from its streams after it has failed.
    ///
    /// The streams keep running, because that code may be evaluated again.
    package func detach() {
        let tickets = self.state.withLock { state in
            state.isEvaluated = false
            return exchange(&state.tickets, with: [])
        }
        for ticket in tickets { ticket.outcome.give(nil) }
    }

    // MARK: The supervising run

    package var open: [StreamRequest] { self.state.withLock { $0.open } }

    /// The names of the active streams, or nil while the program's top-level code may still add more.
    package var expectedNames: Set<String>? {
        self.state.withLock { $0.isEvaluated ? Set($0.open.map(\.name)) : nil }
    }

    package func end(_ number: UInt64, with result: ProgramResult?) {
        let ticket = self.state.withLock { state -> Ticket? in
            state.open.removeAll { $0.number == number }
            return state.tickets.firstIndex { $0.number == number }.map { state.tickets.remove(at: $0) }
        }
        ticket?.outcome.give(result)
    }

    /// Ends all current and future streams once it is known that no more workers will be started.
    package func endAll(with result: ProgramResult?) {
        let tickets = self.state.withLock { state in
            (state.open, state.isClosed) = ([], true)
            return exchange(&state.tickets, with: [])
        }
        for ticket in tickets { ticket.outcome.give(result) }
    }
}
