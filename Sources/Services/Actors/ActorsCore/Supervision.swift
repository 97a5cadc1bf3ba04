internal import DataCore
internal import Engine
internal import FluentSyntax
package import WireFormat

/// Who supervises whom in a program, and who begins again with whom.
struct Supervision {
    let types: [ActorType]
    let supervisors: [ActorSupervisor]

    /// The place of whoever decides about a type of actors, or about a supervisor; nil where nobody does.
    func supervisor(of name: String) -> Int? {
        if let place = self.supervisors.firstIndex(where: { $0.children.contains(name) }) { return place }
        let named =
            self.types.first { $0.name == name }?.supervisor ?? self.supervisors.first { $0.name == name }?.supervisor
        return named.flatMap { named in self.supervisors.firstIndex { $0.name == named } }
    }

    /// Types whose actors all get their first state when `supervisor` restarts one of its children: a type stands there for the
    /// one actor of it that has failed.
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

    /// Those that it names, and behind them those that name it.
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

/// When a supervisor has restarted something, as a row keeps it.
package struct RestartHistory: Hashable, Sendable {
    /// Milliseconds since 1970.
    private(set) var moments: [Int64] = []

    init() {}

    /// Counts a restart, if there may be another one now.
    mutating func add(_ moment: Int64, for supervisor: ActorSupervisor) -> Bool {
        self.moments.removeAll { moment - $0 >= supervisor.milliseconds }
        guard self.moments.count < supervisor.restartLimit else { return false }
        self.moments.append(moment)
        return true
    }

    private static let spacePrefix = KeySpace.supervisors.rawValue

    package static func isKept(in space: String) -> Bool { space.hasPrefix(self.spacePrefix) }

    /// Nil where a name is too long.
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
