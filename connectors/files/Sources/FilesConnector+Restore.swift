internal import ConnectorKit
internal import ObjectStorage

extension FilesConnector {
    /// The parameter of a restored job, whose value is a time in milliseconds since 1970.
    ///
    /// The job's streams append to their folders, and its batch jobs replace no file that is older than that time.
    package static let keptOutputParameter = "weir.keep-output-before"

    /// Throws if a restored batch job would replace earlier output, whose input may no longer exist.
    func checkMayReplace(_ path: String) throws(ConnectorError) {
        guard let time = self.defaults[Self.keptOutputParameter].flatMap({ Int64($0) }), time > 0 else { return }
        let files: [FileFinder.File]
        if let url = ObjectURL(path), let stores = self.stores {
            files = try RemoteInput([url], isRecursive: true, stores: stores).list()
        } else {
            files = try FileFinder.present([path], isRecursive: true)
        }
        guard files.contains(where: { $0.modifiedNanoseconds / 1_000_000 < time }) else { return }
        let message =
            "cannot overwrite '\(path)': a restored job does not delete earlier output; to let its batch jobs replace "
            + "their output, run 'weir backup restore' with --overwrite"
        throw ConnectorError(.user, retry: .never, message)
    }
}
