#if Security
    import MarbleAuth
    import MarbleFlight
    import MarbleServer

    /// Checks a line of an access list as nodes do, before it is printed or added to a file.
    enum AccessListCheck {
        static func check(_ line: String) throws(ServerError) {
            do {
                try AccessListText.check(line)
            } catch {
                throw ServerError(.configuration, error.message, cause: error)
            }
        }
    }
#endif
