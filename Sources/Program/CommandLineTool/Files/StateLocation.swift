internal import ConnectorKit
internal import Environment
internal import JobExecution
internal import JobsCore
internal import Platform

/// The search for the state of a program's streams, which follows their identities and not their names.
struct StateLocation {
    /// The state of one stream.
    private struct Stored {
        let directory: String
        let stream: String
        let identity: StoredIdentity

        var path: String { "\(self.directory)/\(self.stream)" }
    }

    /// The directory below which runs without `--state` keep their state.
    static let standardRoot: String = ".weir/state"

    /// The maximum number of entries of a directory that are examined.
    private static let entryLimit: Int = 10_000

    let origin: RunOrigin

    /// The names of all streams of the program.
    let names: [String]

    /// Returns the default state directory, which is new unless one has the state of one of the streams.
    ///
    /// `streams` omits those that cannot be planned before the program runs.
    func standardDirectory(for streams: [String: StreamIdentity], startsOver: Bool) throws(ConnectorError) -> String {
        let all: [Stored] = Self.standardStates
        let own: [Stored] = all.filter { stored in
            guard streams[stored.stream] == nil, self.names.contains(stored.stream) else {
                return self.mayContinue(stored) && streams.values.contains { $0.continues(stored.identity.keys) }
            }
            return stored.identity.origin == self.origin
        }
        let exact: Stored? = own.first { stored in streams.values.contains { Set($0.keys) == stored.identity.keys } }
        if let found = exact ?? own.first { return found.directory }
        let other: Stored? = all.first { stored in
            streams.values.contains { $0.repeats(stored.identity.keys, isRunning: true) } && !self.mayContinue(stored)
        }
        if let other, !startsOver {
            let message: String =
                "cannot start from the beginning: '\(other.identity.origin.program)' writes the same input to the same "
                + "sink; continue that stream with --state \(other.directory) --resume, or pass --from-start to run both"
            throw ConnectorError(.user, retry: .never, message)
        }
        return "\(Self.standardRoot)/" + self.origin.name(withKeys: streams.values.flatMap(\.keys).sorted())
    }

    /// Whether the same file has run with the same parameters in a default directory.
    var hasStandardState: Bool { Self.standardStates.contains { $0.identity.origin == self.origin } }

    /// Gives the state of each renamed stream its new name.
    func followRenames(in directory: String, of streams: () -> [String: StreamIdentity]) throws(ConnectorError) {
        let all: [Stored] = Self.states(in: directory)
        // Programs may share a directory of the user's, but a default directory belongs to the streams in it.
        let isOwn: Bool = directory.hasPrefix(Self.standardRoot + "/")
        var unclaimed: [Stored] = all.filter { !self.names.contains($0.stream) && (isOwn || self.mayContinue($0)) }
        let new: [String] = self.names.filter {
            (try? LocalDisk().list("\(directory)/\($0)")) == nil && !$0.contains("/")
        }
        guard !unclaimed.isEmpty, !new.isEmpty else { return }
        for (name, identity) in streams().sorted(by: { $0.key < $1.key }) where new.contains(name) {
            guard let index = unclaimed.firstIndex(where: { identity.continues($0.identity.keys) }) else { continue }
            let old: Stored = unclaimed.remove(at: index)
            do throws(EnvironmentError) {
                // A locked directory belongs to a stream that still runs, which the markers in its sinks protect.
                guard let lock = try DirectoryLock(old.path) else { continue }
                defer { withExtendedLifetime(lock) {} }
                try LocalDisk().rename(old.path, to: "\(directory)/\(name)")
                try LocalDisk().synchronizeDirectory(directory)
            } catch {
                throw ConnectorError(.external, retry: .never, "\(error)")
            }
        }
    }

    /// Returns whether the state is that of this file, or of one that has since been moved.
    ///
    /// Two files that exist may be two rules over one topic, and neither may take the other's positions.
    private func mayContinue(_ stored: Stored) -> Bool {
        let program: String = stored.identity.origin.program
        return program == self.origin.program || (try? LocalDisk().openFile(program)) == nil
    }

    private static var standardStates: [Stored] {
        self.entries(of: self.standardRoot).flatMap { self.states(in: "\(self.standardRoot)/\($0)") }
    }

    private static func states(in directory: String) -> [Stored] {
        self.entries(of: directory).compactMap { name in
            StoredIdentity(in: "\(directory)/\(name)").map { Stored(directory: directory, stream: name, identity: $0) }
        }
    }

    private static func entries(of directory: String) -> ArraySlice<String> {
        ((try? LocalDisk().list(directory)) ?? []).sorted().prefix(self.entryLimit)
    }
}
