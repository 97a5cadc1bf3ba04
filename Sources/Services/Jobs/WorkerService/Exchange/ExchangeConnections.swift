internal import Locks

/// The connections of one region, which are closed together.
///
/// Isolation: any thread.
final class ExchangeConnections: Sendable {
    private struct State {
        var open: [any ExchangeConnection] = []
        var isClosed = false
    }

    private let state = Mutex(State())

    /// Adds a connection, and closes it immediately if the set has already been closed.
    func add(_ connection: any ExchangeConnection) {
        let isClosed = self.state.withLock { state in
            state.open.append(connection)
            return state.isClosed
        }
        if isClosed { connection.close() }
    }

    func close() {
        let open = self.state.withLock { state in
            state.isClosed = true
            defer { state.open = [] }
            return state.open
        }
        for connection in open { connection.close() }
    }
}
