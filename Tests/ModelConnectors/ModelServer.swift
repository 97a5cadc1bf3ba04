package import ConnectorKit
import Environment
import Foundation
import Locks
import Platform

/// An external system of which there is a model.
package enum ModelSystem: String, CaseIterable, Sendable {
    case broker
    case database
    case bucket
}

/// The network between the processes of a simulation and the models.
package protocol ModelRoute: Sendable {
    /// Returns whether the calling process can reach a system now.
    func reaches(_ system: ModelSystem) -> Bool

    /// Blocks while a request travels and is performed, and returns whether the response has arrived.
    ///
    /// Without a response, the request may have been performed, may be performed later, or may be lost.
    func send(to system: ModelSystem, _ request: @escaping @Sendable () -> Void) -> Bool
}

package protocol ModelState: Codable, Sendable {
    static var system: ModelSystem { get }

    init()
}

/// The owner of a model's state, which serves requests one at a time.
///
/// A simulation keeps the state in memory. For the connector contract, real processes share it in a file.
package final class ModelServer<State: ModelState>: Sendable {
    package enum Home: Sendable {
        case simulation(any ModelRoute)

        /// A directory in which the state is the file `SYSTEM.json`.
        case directory(String)
    }

    private let home: Home
    private let state = Mutex(State())
    private let watchers = Mutex<[Wakeup]>([])

    package init(_ home: Home) { self.home = home }

    /// Whether the calling process can reach the system.
    package var isReachable: Bool {
        if case .simulation(let route) = self.home { route.reaches(State.system) } else { true }
    }

    /// The error of a request without a response.
    package static var outage: ConnectorError {
        ConnectorError(.external, retry: .after(.seconds(1)), "the model \(State.system.rawValue) did not respond")
    }

    /// Performs a client's request, and blocks like a network call.
    package func call<Value: Sendable>(
        _ request: @escaping @Sendable (inout State) throws(ConnectorError) -> Value
    ) throws(ConnectorError) -> Value {
        if case .simulation = self.home { ExternalAddresses.note("\(State.system.rawValue):1") }
        let response = AwaitedValue<Result<Value, ConnectorError>>()
        let perform: @Sendable () -> Void = {
            response.give(self.change { state in Result { () throws(ConnectorError) in try request(&state) } })
        }
        switch self.home {
        case .simulation(let route): guard route.send(to: State.system, perform) else { throw Self.outage }
        case .directory: perform()
        }
        return try response.take().get()
    }

    /// The current state, without a request; a reader uses it only while the system ``isReachable``.
    package var current: State {
        if case .directory(let directory) = self.home { Self.load(from: directory) } else { self.state.withLock { $0 } }
    }

    /// Changes the state as the system's operator or another client would, and notifies the watches.
    @discardableResult
    package func change<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        defer { for watcher in self.watchers.withLock({ $0 }) { watcher.signal() } }
        return self.state.withLock { state in
            guard case .directory(let directory) = self.home else { return body(&state) }
            do {
                var lock: DirectoryLock?
                while lock == nil { lock = try DirectoryLock(directory) }
                defer { extendLifetime(lock) }
                state = Self.load(from: directory)
                let value = body(&state)
                try WholeFile.write(Array(try JSONEncoder().encode(state)), to: Self.path(in: directory))
                return value
            } catch {
                preconditionFailure("cannot store the model: \(error)")
            }
        }
    }

    /// Calls `wake` on a thread of the calling process after each change, until the result is released.
    package func watch(_ wake: @escaping @Sendable () -> Void) -> ModelWatch {
        let wakeup = Wakeup()
        self.watchers.withLock { $0.append(wakeup) }
        try? DetachedThread.start(name: "model-watch") {
            while self.watchers.withLock({ $0.contains { $0 === wakeup } }) {
                wake()
                if case .directory = self.home { wakeup.wait(milliseconds: 50) } else { wakeup.wait() }
            }
        }
        return ModelWatch {
            self.watchers.withLock { $0.removeAll { $0 === wakeup } }
            wakeup.signal()
        }
    }

    private static func path(in directory: String) -> String { "\(directory)/\(State.system.rawValue).json" }

    private static func load(from directory: String) -> State {
        do {
            let bytes = try WholeFile.read(self.path(in: directory), byteLimit: 64 << 20)
            return try bytes.map { try JSONDecoder().decode(State.self, from: Data($0)) } ?? State()
        } catch {
            preconditionFailure("cannot load the model: \(error)")
        }
    }
}

/// A subscription to the changes of a model.
package final class ModelWatch: Sendable {
    private let end: @Sendable () -> Void

    init(end: @escaping @Sendable () -> Void) { self.end = end }

    deinit { self.end() }
}
