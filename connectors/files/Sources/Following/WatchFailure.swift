/// The reason why the directories of a source cannot be watched, whose description includes the remedy.
enum WatchFailure: Error, Hashable, CustomStringConvertible {
    case instances
    case watches
    case directories(limit: Int)
    case fileSystem(directory: String)
    case invalidName(directory: String)

    /// A directory has changed during the search, or has an error that the search itself reports.
    case transient

    var description: String {
        switch self {
        case .instances:
            "no inotify instance is available; raise the sysctl fs.inotify.max_user_instances, of which Weir uses half"
        case .watches: "no inotify watch is available; raise the sysctl fs.inotify.max_user_watches"
        case .directories(let limit): "it has more than \(limit) directories; remove old ones, or narrow the pattern"
        case .fileSystem(let directory):
            "the file system of '\(directory)' may not report all changes; remove old files, or use a local disk"
        case .invalidName(let directory): "'\(directory)' has an entry whose name is not valid UTF-8; rename it"
        case .transient: "a directory could not be read"
        }
    }
}
