import Environment

extension Disk {
    /// Creates a temporary file, replacing any leftover file at the same path.
    ///
    /// The caller renames the file once it is complete.
    func createDraft(_ path: String) throws(EnvironmentError) -> any DiskFile {
        do {
            try self.remove(path)
        } catch {
            guard error.reason == .notFound else { throw error }
        }
        return try self.createFile(path)
    }
}
