"""The work directory of a failed command."""

import asyncio
import io
import tarfile

import rc_node
from support import NodeCase


class WorkDir(NodeCase):
    def test_its_files_are_listed_and_fetched(self):
        task = self.client.submit("command", {"command": "mkdir 'a b'; seq 99999 > 'a b/log'; ln -s / up; exit 1"})
        with self.assertRaisesRegex(rc_node.TaskFailed, f"rc-node workdir ls {task}"):
            self.client.result(task)
        log = "".join(f"{n}\n" for n in range(1, 100000)).encode()

        async def with_asyncio():
            async with rc_node.AsyncClient(url=self.node.url, data_dir=self.node.data) as client:
                listed, file = await client.work_dir(task), await client.get_work_file(task, "a b/log")
                return listed, file, await client.get_work_archive(task)

        client = self.client
        plain = client.work_dir(task), client.get_work_file(task, "a b/log"), client.get_work_archive(task)
        for listed, file, archive in (plain, asyncio.run(with_asyncio())):
            self.assertEqual([entry["path"] for entry in listed["files"]], ["a b", "a b/log", "up"])
            self.assertEqual(file, log)
            with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
                self.assertEqual((tar.getnames(), tar.extractfile("a b/log").read()), (["a b/log"], log))
        client.get_work_file(task, "a b/log", self.directory / "log")
        self.assertEqual((self.directory / "log").read_bytes(), log)
        with self.assertRaises(rc_node.RequestRefused) as refused:
            client.get_work_file(task, "up/etc/passwd")
        self.assertEqual(refused.exception.code, "workdir_not_found")
