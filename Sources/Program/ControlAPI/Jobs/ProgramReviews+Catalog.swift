internal import CatalogCore
import Credentials
import DataCore
import DataService
import Environment
import FluentSyntax
import HTTPTypes
import JobsCore
import Platform
import ProgramRuntime
internal import QueryExecution

extension ProgramReviews {
    /// Throws if the views that have been copied into a program cannot be read at a common version.
    func checkViews(of program: JobSubmission) async throws {
        let refusal: String? = try await self.onThread {
            let pinned = PinnedObjects(in: program.source)
            guard !pinned.catalog.materializedViews.isEmpty, let catalog = try? self.catalog.cached() else {
                return nil
            }
            let connectors = self.runtime.connectors(program.runParameters)
            let source = SubmittedSource(SourceFile(name: program.name, bytes: program.source), isSQL: program.isSQL)
            return source.skewRefusal(about: pinned, in: catalog, connectors: connectors)
        }
        if let refusal { throw Problem(.unprocessableContent, refusal) }
    }

    /// Returns the source of a program with copies of the stored objects that it uses.
    ///
    /// A source that already has copies, such as one from a backup, keeps them.
    func pinnedSource(of program: JobSubmission, for grant: TokenGrant?) async throws -> [UInt8] {
        let hasAccess = grant?.program == nil
        guard program.isAcceptable else { return program.source }
        return try await self.onThread {
            let isPinned = !PinnedObjects(in: program.source).isEmpty
            let source = SubmittedSource(SourceFile(name: program.name, bytes: program.source), isSQL: program.isSQL)
            guard hasAccess || !isPinned && !source.needsCatalog else {
                throw Problem.insufficientScope("a token that is limited to one program cannot use stored SQL objects")
            }
            guard hasAccess, !isPinned, source.mayUseCatalog else { return program.source }
            do {
                let connectors = self.runtime.connectors(program.runParameters)
                return try source.pinning(self.catalog.latest().published, connectors: connectors)
            } catch let failure as QueryFailure {
                throw Problem(.unprocessableContent, failure.text)
            } catch {
                // A cluster without a catalog accepts jobs even while its store has no leader.
                if self.data.inspect({ $0.bytes[CatalogRows.space] ?? 0 }) == 0 { return program.source }
                throw Problem(.serviceUnavailable, "\(error)")
            }
        }
    }
}
