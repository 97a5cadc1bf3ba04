import ActorService
import ActorsCore
import DataCore
import Engine
import FluentSyntax
import HTTPTypes
import ProgramRuntime
import Synchronization

/// Holds the actors that requests name against the programs of the cluster.
///
/// Isolation: any thread.
final class KnownActorTypes: Sendable {
    /// By the names of programs: reading a row anew takes as long as its text.
    private let outlines = Mutex<[String: (version: UInt64, all: [ActorOutline])]>([:])

    private static let programsLimit = 1_024

    /// Refuses an actor that its program can't have; messages for a program that is still to come wait for it.
    func check(_ address: ActorAddress, in data: DataAccess) async throws {
        guard let key = ActorProgram.key(of: address.program) else { return }
        // This node's copy may be behind, so only the log refuses.
        if let row = await data.known?[key], self.objection(to: address, row) == nil { return }
        if let row = try await data.row(key), let problem = self.objection(to: address, row) { throw problem }
    }

    private func objection(to address: ActorAddress, _ row: DataStore.Row) -> Problem? {
        guard let outlines = self.outlines(of: address.program, row) else { return nil }
        guard let outline = outlines.first(where: { $0.name == address.type }) else {
            let names = outlines.map(\.name).joined(separator: ", ")
            return Problem(
                .notFound,
                "can't send the message: \(address.program) has no actors \(address.type), but \(names)"
            )
        }
        guard let placement = outline.placement, (placement == .singleton) != (address.key == nil) else { return nil }
        let advice =
            placement == .singleton ? "is a singleton: leave the key out" : "has many actors: add /KEY to the path"
        return Problem(.badRequest, "can't send the message: \(address.type) \(advice)")
    }

    private func outlines(of program: String, _ row: DataStore.Row) -> [ActorOutline]? {
        if let known = self.outlines.withLock({ $0[program] }), known.version == row.version { return known.all }
        guard let all = (try? ActorProgram(row.value))?.outlines else { return nil }
        self.outlines.withLock { outlines in
            if outlines.count >= Self.programsLimit { outlines = [:] }
            outlines[program] = (row.version, all)
        }
        return all
    }
}
