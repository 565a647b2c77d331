"""The files that staff download for their bank, and the rule by which a later download counts as the same."""

import io
import itertools
import zipfile
from xml.etree import ElementTree

from stored.client import Client

# The bank's response to the file that waits in the `portone` fixture. It is in CP949, and every transfer is paid.
RESULT = "result.csv"
LAYOUTS = ("korean", "shinhan", "english")
# The query of each download, by the name under which it is recorded.
DOWNLOADS = {
    **{f"{layout}.{suffix}": f"layout={layout}" for layout, suffix in itertools.product(LAYOUTS, ("csv", "xlsx"))},
    "default.csv": "",
    "cp949.csv": "encoding=cp949",
    "without-recovery-codes.csv": "recovery_codes=false",
}
SHEET = "{http://schemas.openxmlformats.org/spreadsheetml/2006/main}"


def download(operator: Client, file_id: str, name: str) -> bytes:
    suffix = name.rpartition(".")[2]
    return operator.send("GET", f"/api/v1/admin/bank-files/{file_id}/transfers.{suffix}?{DOWNLOADS[name]}").body


def contents(name: str, file: bytes) -> bytes | list[list[tuple[bool, str]]]:
    """A bank reads every byte of a CSV file. Of a workbook it reads each cell's value, and whether that is text."""
    if name.endswith(".csv"):
        return file
    with zipfile.ZipFile(io.BytesIO(file)) as workbook:
        sheet = ElementTree.fromstring(workbook.read("xl/worksheets/sheet1.xml"))
    rows = sheet.iter(f"{SHEET}row")
    return [[(cell.get("t") == "inlineStr", "".join(cell.itertext())) for cell in row] for row in rows]
