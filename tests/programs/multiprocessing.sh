cat > pool.py <<'END'
import multiprocessing
from multiprocessing.shared_memory import SharedMemory
if __name__ == "__main__":
    for method in ("fork", "spawn"):
        with multiprocessing.get_context(method).Pool(2) as pool:
            print(pool.map(abs, [-1, -2]))
    SharedMemory(create=True, size=1).unlink()
END
python3 pool.py
