"""Downloads the source package of a release to the current directory: `sdist.py NAME VERSION`. Runs nothing of it, as
`pip download` would. Downloads nothing if the release has compiled wheels, because it then needs a compiler."""

import hashlib
import html
import os
import re
import sys
from urllib.parse import unquote, urljoin, urlsplit

from pip._internal.models.index import PyPI
from pip._vendor import requests
from pip._vendor.packaging.utils import canonicalize_version


def get(url: str, accept: str) -> requests.Response:
    place = urlsplit(url)
    is_trusted = {place.hostname, f"{place.hostname}:{place.port}"} & set(os.getenv("PIP_TRUSTED_HOST", "").split())
    verify = not is_trusted and os.getenv("PIP_CERT", True)
    login = requests.utils.get_auth_from_url(index)
    auth = login if any(login) and place.hostname == urlsplit(index).hostname else None
    headers = {"Accept": accept, "Accept-Encoding": "identity"}
    cert = os.getenv("PIP_CLIENT_CERT")
    answer = requests.get(url, headers=headers, auth=auth, verify=verify, cert=cert, timeout=15, stream=True)
    answer.raise_for_status()
    return answer


def file_of(url: str) -> str:
    return unquote(urlsplit(url).path).rpartition("/")[2]


def is_of_release(file: str) -> bool:
    own = file.split("-")[1] if file.endswith(".whl") else re.sub(r"\.(tar\.\w+|tgz|zip)$", "", file)[len(name) + 1 :]
    return canonicalize_version(own) == canonicalize_version(version)


name, version = sys.argv[1:]
index = os.getenv("PIP_INDEX_URL", PyPI.simple_url)
page = get(f"{index.rstrip('/')}/{name}/", "application/vnd.pypi.simple.v1+json, text/html;q=0.1")
if "json" in page.headers.get("Content-Type", ""):
    links = [(file["url"], file["hashes"].get("sha256")) for file in page.json()["files"]]
else:
    links = [html.unescape(link).partition("#sha256=")[::2] for link in re.findall("href=[\"']([^\"']*)", page.text)]
links = [(urljoin(page.url, url), sha256) for url, sha256 in links if is_of_release(file_of(url))]

if not any(re.search(r"(?<!-any)\.whl$", file_of(url)) for url, _ in links):
    for url, sha256 in sorted(link for link in links if not file_of(link[0]).endswith(".whl"))[:1]:
        found = hashlib.sha256()
        with open(file_of(url), "wb") as out:
            for part in get(url, "*/*").raw.stream(decode_content=False):
                found.update(part)
                out.write(part)
        if sha256 and sha256 != found.hexdigest():
            sys.exit(f"error: the download of {file_of(url)} does not have the SHA-256 sum of the index")
