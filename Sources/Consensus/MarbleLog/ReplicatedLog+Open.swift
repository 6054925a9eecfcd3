package import MarbleEnvironment

extension ReplicatedLog {
    /// Gives the segments of a log that isn't open names that recovery passes over, so that it is empty. The newest goes
    /// first: a crash leaves the log as it once was.
    package static func setAside(fileSystem: any FileSystem, directory: String) throws(LogError) {
        do throws(FileSystemError) {
            for name in try fileSystem.list(directory).sorted(by: >)
            where name.hasSuffix(LogFormat.segmentSuffix) {
                let path = FilePaths.join(directory, name)
                try fileSystem.rename(path, to: path + LogFormat.setAsideSuffix)
                try fileSystem.syncDirectory(directory)
            }
        } catch {
            throw LogError(error)
        }
    }

    /// Opens the log in `configuration.directory`, or begins one where there is none.
    ///
    /// Goes through all that is there. An unfinished write at the end is cut off; what is left is
    /// durable when this returns.
    /// - Parameter covered: for each group, the last entry that a durable snapshot covers. In closed segments, of the
    ///   entries up to there only the headers are looked at: what they carry is checked when they are read.
    /// - Parameter filler: told what to fill with zeros, and stopped when the log is closed.
    /// - Parameter reclaimer: gets the files of deleted segments.
    /// - Parameter startAllocation: reserves the space of later spares in the background.
    /// - Throws: `.damaged` when durable bytes have changed, with the file, the offset and what is
    ///   known of the entry; `.locked`, `.foreignLog`, `.unsupportedVersion`, `.ioFailure`,
    ///   `.noSpace`, `.misuse`.
    package static func open(
        fileSystem: any FileSystem, configuration: LogConfiguration,
        covered: [UInt64: UInt64] = [:],
        filler: SegmentFiller? = nil, reclaimer: SegmentReclaimer? = nil,
        startAllocation: Preallocation.Starter? = nil
    ) throws(LogError) -> sending ReplicatedLog {
        try configuration.check()
        let lock: any FileLock
        let names: [String]
        do {
            try fileSystem.createDirectory(configuration.directory)
            lock = try fileSystem.lock(
                FilePaths.join(configuration.directory, LogFormat.lockName))
            names = try fileSystem.list(configuration.directory)
        } catch {
            throw LogError(error)
        }
        let end = names.lazy.compactMap(LogEnd.init(name:)).first
        let recovered = try LogRecoverer(
            fileSystem: fileSystem, configuration: configuration, covered: covered
        ).recover(numbers: names.compactMap(LogFormat.segmentNumber).sorted(), end: end)
        let log = ReplicatedLog(
            fileSystem: fileSystem, configuration: configuration, lock: lock,
            recovery: recovered.summary, filler: filler, reclaimer: reclaimer,
            startAllocation: startAllocation)
        log.files.end = end
        try log.resume(recovered)
        return log
    }

    private func resume(_ recovered: LogRecoverer.Result) throws(LogError) {
        groups = recovered.groups
        segments = recovered.segments
        sequence = recovered.sequence
        chain = recovered.chain
        if let last = segments.last {
            // On a full disk a node still starts, and frees space by a snapshot.
            try? files.makeSpare()
            salt = LogFormat.salt(identity: configuration.identity, segment: last.number)
            try settle(last, recovered)
            files.fillAhead(of: segments[segments.count - 1])
            // An empty batch marks the end of the durable data, so that later damage to it is recognised.
            beginBatch()
        } else {
            try files.note(nil)
            try files.makeSpare()
            openSegment(number: 1, previousEnd: 0)
            openBatch()
        }
        try writeBatch()
        if !recovered.segments.isEmpty { try noteEnd() }
        try? files.makeSpare()
    }

    /// Cuts off the bytes of an unfinished write, then makes durable what is left: an earlier process may
    /// have ended between a write, or the renaming of a segment, and its sync.
    ///
    /// That sync may also have failed. Then the operating system still returns the bytes, but takes them
    /// for written, and another sync does nothing; so the last batch is written again. All batches before
    /// it were synced, or it wouldn't have been begun.
    private func settle(_ last: Segment, _ recovered: LogRecoverer.Result) throws(LogError) {
        let file = try files.openCurrent(last.number)
        if var end = files.end, end.segment == last.number,
            recovered.summary.cutByteCount > 0 || last.fileByteCount < end.fileByteCount
        {
            // A crash may leave the file as short as it is, or is made now.
            end.fileByteCount = 0
            try files.note(end)
        }
        do throws(FileSystemError) {
            if recovered.summary.cutByteCount > 0 {
                try file.truncate(byteCount: UInt64(last.byteCount))
                segments[segments.count - 1].fileByteCount = last.byteCount
            }
            let (offset, bytes) = recovered.lastBatch
            try bytes.withUnsafeBufferPointer { (bytes) throws(FileSystemError) in
                try file.write(UnsafeRawBufferPointer(bytes), at: UInt64(offset))
            }
            try file.sync()
            try fileSystem.syncDirectory(configuration.directory)
        } catch {
            throw LogError(error)
        }
        let wanted = configuration.segmentByteCount
        guard segments[segments.count - 1].fileByteCount < wanted else { return }
        // Where that fails, batches lengthen the file one by one, and say so when they can't.
        if (try? file.preallocate(byteCount: UInt64(wanted))) != nil {
            segments[segments.count - 1].fileByteCount = wanted
        }
    }
}
