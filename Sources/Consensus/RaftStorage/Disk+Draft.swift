import Environment

extension Disk {
    /// Creates a temporary file that the caller renames once it is complete, replacing any such file that an earlier
    /// process left.
    func createDraft(_ path: String) throws(EnvironmentError) -> any DiskFile {
        do {
            try self.remove(path)
        } catch {
            guard error.reason == .notFound else { throw error }
        }
        return try self.createFile(path)
    }
}
