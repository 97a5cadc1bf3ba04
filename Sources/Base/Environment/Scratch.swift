/// A factory of temporary directories for files that a process needs only while it runs.
package protocol ScratchSpace: Sendable {
    /// Creates an empty directory inside `directory`, which is created if it does not exist.
    func makeDirectory(in directory: String) throws(EnvironmentError) -> any ScratchDirectory
}

/// A temporary directory that is deleted with its contents when its last reference is released.
package protocol ScratchDirectory: AnyObject, Sendable {
    var path: String { get }
}
