import ActorService
import ActorsCore
import DataCore
import Engine
import FluentSyntax
import HTTPTypes
import Locks
import ProgramRuntime

/// A validator that checks the actors named in requests against the cluster's programs.
///
/// Isolation: any thread.
final class KnownActorTypes: Sendable {
    /// A cache of actor types by program name.
    ///
    /// It avoids decoding the stored program, which takes time proportional to its source size.
    private let outlines = Mutex<[String: (version: UInt64, all: [ActorOutline])]>([:])

    private static let programsLimit = 1_024

    /// Throws if the address is not valid for the actor types that its program defines.
    ///
    /// Messages for a program that has not been submitted yet are accepted and queued.
    func check(_ address: ActorAddress, in data: DataAccess) async throws {
        guard let key = ActorProgram.key(of: address.program) else { return }
        // This node's replica may be stale, so check the replicated log before rejecting the request.
        if let row = await data.known?[key], self.objection(to: address, row) == nil { return }
        if let row = try await data.row(key), let problem = self.objection(to: address, row) { throw problem }
    }

    private func objection(to address: ActorAddress, _ row: DataStore.Row) -> Problem? {
        guard let outlines = self.outlines(of: address.program, row) else { return nil }
        guard let outline = outlines.first(where: { $0.name == address.type }) else {
            let names = outlines.map(\.name).joined(separator: ", ")
            return Problem(
                .notFound,
                "cannot send the message: \(address.program) has no actor type \(address.type); its types are \(names)"
            )
        }
        guard let placement = outline.placement, (placement == .singleton) != (address.key == nil) else { return nil }
        let advice =
            placement == .singleton ? "is a singleton; omit the key" : "has one actor per key; add /KEY to the path"
        return Problem(.badRequest, "cannot send the message: \(address.type) \(advice)")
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
