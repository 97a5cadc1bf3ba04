internal import Expressions
internal import Locks
internal import Platform

/// The time zone files that a session has used, each of which is read once and sent to the workers of its jobs.
final class ZoneStore: ZoneDatabase {
    private struct State {
        var files: [String: [UInt8]]
        /// The official names by their lower-case forms, once they have been needed.
        var names: [String: String]?
    }

    private let state: Mutex<State>
    private let readsFiles: Bool

    /// Creates a store with the given files, which also reads this machine's files if `readsFiles` is set.
    init(_ files: [String: [UInt8]] = [:], readsFiles: Bool = true) {
        self.state = Mutex(State(files: files))
        self.readsFiles = readsFiles
    }

    var files: [String: [UInt8]] { self.state.withLock { $0.files } }
    var names: [String] { self.state.withLock { self.names(&$0).values.sorted() } }

    func file(named written: String) -> (name: String, data: [UInt8])? {
        self.state.withLock { state in
            if let data = state.files[written] { return (written, data) }
            let names = self.names(&state)
            // Without a list of the zones, only the exact name can be tried.
            guard let name = names.isEmpty ? written : names[written.lowercased()] else { return nil }
            if state.files[name] == nil, self.readsFiles { state.files[name] = TimeZoneFiles.read(name) }
            return state.files[name].map { (name, $0) }
        }
    }

    private func names(_ state: inout State) -> [String: String] {
        if let names = state.names { return names }
        let all = Array(state.files.keys) + (self.readsFiles ? TimeZoneFiles.names : [])
        state.names = Dictionary(all.map { ($0.lowercased(), $0) }) { first, _ in first }
        return state.names ?? [:]
    }
}
