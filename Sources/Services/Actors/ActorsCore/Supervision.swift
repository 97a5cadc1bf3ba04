internal import DataCore
internal import Engine
internal import FluentSyntax
package import WireFormat

/// A program's supervision tree, which determines each child's supervisor and which children restart together.
struct Supervision {
    let types: [ActorType]
    let supervisors: [ActorSupervisor]

    /// Returns the index of the supervisor of an actor type or of another supervisor, or nil if there is none.
    func supervisor(of name: String) -> Int? {
        if let place = self.supervisors.firstIndex(where: { $0.children.contains(name) }) { return place }
        let named =
            self.types.first { $0.name == name }?.supervisor ?? self.supervisors.first { $0.name == name }?.supervisor
        return named.flatMap { named in self.supervisors.firstIndex { $0.name == named } }
    }

    /// Returns the actor types whose instances must all be reset when `supervisor` restarts `child`.
    ///
    /// If `child` is an actor type, it refers only to the instance that failed.
    func restarted(with child: String, by supervisor: Int) -> [String] {
        let children = self.children(of: supervisor)
        let own = self.supervisors.contains { $0.name == child } ? self.types(below: child) : []
        switch self.supervisors[supervisor].strategy {
        case .oneForOne: return own
        case .oneForAll: return children.flatMap { self.types(below: $0) }
        case .restForOne:
            return own + children.drop { $0 != child }.dropFirst().flatMap { self.types(below: $0) }
        }
    }

    /// Returns a supervisor's explicitly listed children, followed by the children that declare it as their supervisor.
    private func children(of supervisor: Int) -> [String] {
        let itself = self.supervisors[supervisor]
        let others =
            self.types.filter { $0.supervisor == itself.name }.map(\.name)
            + self.supervisors.filter { $0.supervisor == itself.name }.map(\.name)
        return itself.children + others.filter { !itself.children.contains($0) }
    }

    private func types(below name: String) -> [String] {
        var found: [String] = []
        var seen: Set<String> = []
        var waiting = [name]
        while let next = waiting.popLast() {
            guard seen.insert(next).inserted else { continue }
            if let supervisor = self.supervisors.firstIndex(where: { $0.name == next }) {
                waiting += self.children(of: supervisor).reversed()
            } else {
                found.append(next)
            }
        }
        return found
    }
}

/// The times of a supervisor's recent restarts, as stored in a row.
package struct RestartHistory: Hashable, Sendable {
    /// The restart times in milliseconds since 1970.
    private(set) var moments: [Int64] = []

    init() {}

    /// Records a restart and returns true, or returns false if the supervisor's restart limit has been reached.
    mutating func add(_ moment: Int64, for supervisor: ActorSupervisor) -> Bool {
        self.moments.removeAll { moment - $0 >= supervisor.milliseconds }
        guard self.moments.count < supervisor.restartLimit else { return false }
        self.moments.append(moment)
        return true
    }

    private static let spacePrefix = KeySpace.supervisors.rawValue

    package static func isKept(in space: String) -> Bool { space.hasPrefix(self.spacePrefix) }

    /// Returns the key of a supervisor's history, or nil if a name is too long.
    static func key(of supervisor: String, in program: String) -> DataKey? {
        DataKey(self.spacePrefix + program, supervisor.utf8)
    }

    package var encoded: [UInt8] {
        var writer = MessageWriter()
        writer.write(self.moments) { moment, writer in writer.write(moment) }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.moments = try reader.readArray { reader throws(MessageError) in try reader.read() }
        try reader.end()
    }
}
