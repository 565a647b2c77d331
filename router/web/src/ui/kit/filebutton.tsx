/** A button that opens the file chooser. */
import type { ComponentChildren, VNode } from 'preact';

export const PHOTO_ACCEPT = 'image/jpeg,image/png,image/gif,image/webp,image/avif,image/heic,image/heif,.heic,.heif';

interface FileButtonProps {
  accept: string;
  multiple?: boolean;
  testId: string;
  /** Called with at least one file. */
  onFiles: (files: File[]) => void;
  children: ComponentChildren;
}

export function FileButton({ accept, multiple = false, testId, onFiles, children }: FileButtonProps): VNode {
  return (
    <label class="button soft file-button">
      {children}
      <input
        type="file"
        accept={accept}
        multiple={multiple}
        data-testid={testId}
        onChange={({ currentTarget }) => {
          const files = [...(currentTarget.files ?? [])];
          // Otherwise choosing the same file again, after correcting it, would fire no event.
          currentTarget.value = '';
          if (files.length > 0) onFiles(files);
        }}
      />
    </label>
  );
}
