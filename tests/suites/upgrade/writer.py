"""Writers that sync every record, and remember their longest call and their failures."""

import os
import threading
import time


class Writer(threading.Thread):
    def __init__(self, directory, pause=0.01):
        super().__init__(daemon=True)
        self.directory, self.count, self.longest, self.failures, self.stops = directory, 0, 0, [], False
        self.pause = pause
        os.mkdir(directory)
        self.log = os.open(f"{directory}/log", os.O_CREAT | os.O_RDWR)
        self.start()

    def timed(self, call, *arguments):
        began = time.monotonic()
        answer = call(*arguments)
        self.longest = max(self.longest, time.monotonic() - began)
        return answer

    def run(self):
        while not self.stops:
            try:
                record = b"%15d\n" % self.count
                self.timed(os.pwrite, self.log, record, self.count * 16)
                self.timed(os.fsync, self.log)
                file = self.timed(os.open, f"{self.directory}/new", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
                self.timed(os.write, file, record)
                self.timed(os.fsync, file)
                self.timed(os.close, file)
                self.timed(os.rename, f"{self.directory}/new", f"{self.directory}/last")
                self.count += 1
            except OSError as error:
                self.failures.append(error)
            time.sleep(self.pause)

    def stall(self):
        """The longest call since the last question."""
        longest, self.longest = self.longest, 0
        return longest

    def finish(self, seen_at):
        """Checks every record through another mount."""
        self.stops = True
        self.join()
        os.close(self.log)
        assert self.count > 0 and not self.failures, self.failures[:3]
        with open(f"{seen_at}/log") as log, open(f"{seen_at}/last") as last:
            assert [int(line) for line in log] == list(range(self.count))
            assert int(last.read()) == self.count - 1
