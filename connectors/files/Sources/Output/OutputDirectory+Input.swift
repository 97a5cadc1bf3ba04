internal import ConnectorKit
private import Glibc
internal import PathCalls

extension OutputDirectory {
    /// Checks that none of the given input files is inside this directory, where overwriting the output would destroy
    /// it.
    ///
    /// Paths are compared after resolving symbolic links. Names that do not refer to files are ignored.
    func checkHoldsNone(of files: [String]) throws(ConnectorError) {
        guard let own = Self.realPath(self.path) else { return }
        let prefix = own.hasSuffix("/") ? own : own + "/"
        // Files are sorted by path, so most have the same parent as the previous one.
        var parent = (name: "", path: String?.none)
        for file in files {
            let name = file.lastIndex(of: "/").map { String(file[...$0]) } ?? "./"
            if name != parent.name { parent = (name, Self.realPath(name)) }
            guard let directory = parent.path, let status = try Self.status(file, followsLinks: false) else { continue }
            let isInside = (directory.hasSuffix("/") ? directory : directory + "/").hasPrefix(prefix)
            let isLinkedInside = status.kind == .symbolicLink && Self.realPath(file)?.hasPrefix(prefix) == true
            guard isInside || isLinkedInside else { continue }
            let message =
                "cannot overwrite '\(self.path)': the job reads '\(file)', which is inside it and would be removed; "
                + "choose another output directory or another input"
            throw ConnectorError(.user, retry: .never, message)
        }
    }

    /// Throws if a commit to the directory is in progress or was interrupted, because some part files would then be
    /// missing.
    func checkIsNoOpenCommit() throws(ConnectorError) {
        guard try Self.status(self.file(Self.successName)) == nil else { return }
        for stage in try self.names() where stage.hasPrefix(Self.stagePrefix) {
            for name in [Self.commitName, Self.undoneName, OutputUpdate.listName]
            where try Self.status(self.file("\(stage)/\(name)")) != nil {
                let message =
                    "cannot read '\(self.path)': some part files are missing, because a job is committing its output "
                    + "there or was interrupted while committing; wait for that job to finish, or run it again"
                throw ConnectorError(.user, retry: .never, message)
            }
        }
    }

    /// Returns the canonical path, or nil if it does not exist.
    static func realPath(_ path: String) -> String? {
        PathCalls.real(path)
    }
}
